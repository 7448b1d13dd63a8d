"""Runs the steps that follow an article, such as a copy on another system, under the article's approval."""
