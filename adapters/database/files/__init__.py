"""Turns the CSV and XLSX files that an agent was given into tables for its statements."""
