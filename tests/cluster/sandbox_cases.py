"""Sandbox options of a unit, and whether its service can then see a path and write to it."""

# (path, options, visible, writable)
SANDBOX_CASES: tuple[tuple[str, dict[str, str], bool, bool], ...] = (
    ("/srv/kv", {"ProtectSystem": "strict"}, True, True),
    ("/tmp/kv", {"PrivateTmp": "true"}, False, False),
    ("/var/tmp/kv", {"PrivateTmp": "yes"}, False, False),
    ("/var/tmp/kv", {"PrivateTmp": "no"}, True, True),
    ("/var/tmp/kv", {"PrivateTmp": "true", "BindPaths": "/var/tmp/kv"}, True, True),
    ("/home/kv", {"ProtectHome": "true"}, False, False),
    ("/home/kv", {"ProtectHome": "true", "BindPaths": "/home/kv"}, False, False),
    ("/home/kv", {"ProtectHome": "tmpfs"}, False, False),
    ("/home/kv", {"ProtectHome": "tmpfs", "BindPaths": "/home/kv"}, True, True),
    ("/home/kv", {"ProtectHome": "read-only"}, True, True),
    ("/root/kv", {"ProtectHome": "1"}, False, False),
    ("/srv/kv", {"InaccessiblePaths": "/srv"}, False, False),
    ("/srv/kv", {"InaccessiblePaths": "-/srv/kv"}, False, False),
    ("/srv/kv", {"InaccessiblePaths": "-/srv/k"}, True, True),
    ("/srv/kv", {"TemporaryFileSystem": "/srv:ro"}, False, False),
    ("/srv/kv", {"TemporaryFileSystem": "/srv", "BindPaths": "/srv/kv"}, True, True),
    ("/srv/kv", {"ReadOnlyPaths": "/srv"}, True, True),
    ("/srv/kv", {"ReadOnlyPaths": "/srv/kv"}, True, False),
    ("/srv/kv", {"BindReadOnlyPaths": "/srv/kv"}, True, False),
    ("/srv/kv", {"BindPaths": "/opt:/srv"}, False, False),
)
"""Each case has a path, the options, whether the path is visible, and whether `ReadWritePaths` makes it writable."""
