"""The default backup folder, beside the inventory of a lab."""

from etcdctl_remote.features.lab.model import Lab


def backup_files(lab: Lab) -> set[str]:
    """Return the file names in the backup folder, except `.gitignore`."""
    folder = lab.inventory.parent / "backups"
    return {path.name for path in folder.iterdir()} - {".gitignore"} if folder.exists() else set()
