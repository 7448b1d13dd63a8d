"""The entry point of the `remit` command and of `python -m remit`."""

from _remit import import_path


def main() -> None:
    """Clean the import path, then run the command line."""
    import_path.clean()
    from server.__main__ import main as run

    run()


if __name__ == "__main__":
    main()
