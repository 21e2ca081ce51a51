"""Options of systemd that change what etcd sees, or how it starts. The tasks must accept each: see acceptance.py.

The fixture `cluster` is an etcd that was installed by hand. A setup is one member's settings, unit options and files.
`assert_accepted` applies a change to every member's usual setup, proves that etcd works, and runs the tasks. An option
with an empty value, such as `ExecStart=`, drops the unit's earlier values.
"""

import pytest

from tests.matrix.mistakes.setups import DATA, PKI, USER
from tests.matrix.mistakes.styles import PROGRAM

from .acceptance import assert_accepted
from .changes import give_keys_to_root, move_files, replace_in_settings

pytestmark = pytest.mark.cluster

VAULT = "/etc/etcd/vault"  # another folder for the certificates, which are usually in PKI
SANDBOX = (
    "ProtectSystem=strict",
    f"ReadWritePaths={DATA}",
    "ProtectHome=yes",
    "PrivateTmp=yes",
    "PrivateDevices=yes",
    "ProtectProc=invisible",
    "NoNewPrivileges=yes",
    "CapabilityBoundingSet=",
    "RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK",
    "SystemCallFilter=@system-service",
    "MemoryDenyWriteExecute=yes",
    "UMask=0077",
)


def options(*lines):
    """Return a change that only adds these lines to the unit."""
    return lambda setup: setup.with_options(*lines)


def in_vault(setup):
    """Keep the certificates and keys where only root reads them."""
    return move_files(give_keys_to_root(setup), VAULT).with_commands(f"chmod 700 {VAULT}")


def with_credentials(setup, folder):
    """Let systemd hand the certificates to etcd as credentials, which the settings name below `folder`.

    systemd mounts credentials in a namespace of their own, which reaches etcd only if /run is a shared mount. It is on a
    real host, but not in a container.
    """
    setup = setup.with_commands("mount --make-shared /run")
    # systemd names each file of the folder after the credential: ca.pem becomes tls_ca.pem.
    return replace_in_settings(in_vault(setup), f"{PKI}/", f"{folder}/tls_").with_options(
        f"LoadCredential=tls:{VAULT}"
    )


def test_strict_sandbox(cluster):
    assert_accepted(cluster, options(*SANDBOX))


def test_only_etcd_may_be_executed(cluster):
    assert_accepted(cluster, options("NoExecPaths=/", f"ExecPaths={PROGRAM} /usr/lib"))


def test_empty_file_systems_over_var_and_run(cluster):
    hidden = options("TemporaryFileSystem=/var:ro /run:ro", f"BindPaths={DATA} /run/systemd/notify")
    assert_accepted(cluster, hidden)


def test_certificates_mounted_from_another_folder(cluster):
    def mount(setup):
        return move_files(setup, VAULT).with_options(f"BindReadOnlyPaths={VAULT}:{PKI}")

    assert_accepted(cluster, mount)


def test_keys_of_root_read_by_a_capability(cluster):
    def capable(setup):
        return give_keys_to_root(setup).with_options("AmbientCapabilities=CAP_DAC_OVERRIDE")

    assert_accepted(cluster, capable)


def test_credentials_named_by_their_variable(cluster):
    assert_accepted(cluster, lambda setup: with_credentials(setup, "${CREDENTIALS_DIRECTORY}"), style="flags")


def test_credentials_named_by_their_path(cluster):
    assert_accepted(cluster, lambda setup: with_credentials(setup, "/run/credentials/etcd.service"))


def test_dynamic_user_with_a_state_directory(cluster):
    def dynamic(setup):
        # systemd expands %d to the folder of the credentials, and %S to /var/lib.
        setup = with_credentials(setup, "%d").with_settings({"data-dir": "%S/etcd-state"})
        return setup.with_options("User=etcd-dynamic", "DynamicUser=yes", "StateDirectory=etcd-state")

    assert_accepted(cluster, dynamic, style="flags")


def test_data_directory_named_by_a_variable_of_systemd(cluster):
    def by_variable(setup):
        # systemd expands %H to the host's name.
        setup = setup.with_settings({"data-dir": "${STATE_DIRECTORY}", "name": "%H"})
        return setup.with_options("StateDirectory=etcd", "StateDirectoryMode=0700")

    assert_accepted(cluster, by_variable, style="flags")


def test_keys_copied_into_a_private_tmp_before_each_start(cluster):
    def copy(setup):
        setup = replace_in_settings(in_vault(setup), PKI, "/tmp/ssl")
        # With `!`, the command runs as root, but sees the service's private /tmp.
        command = f"ExecStartPre=!/bin/sh -c 'cp -r {VAULT} /tmp/ssl && chown -R {USER} /tmp/ssl'"
        return setup.with_options("PrivateTmp=yes", command)

    assert_accepted(cluster, copy)


def test_files_of_variables_named_by_a_pattern(cluster):
    assert_accepted(cluster, options("EnvironmentFile=", "EnvironmentFile=/etc/etcd/*.env"))


def test_simple_service_that_starts_etcd_through_a_shell(cluster):
    command = f'ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) {PROGRAM}"'
    assert_accepted(cluster, options("Type=simple", "ExecStart=", command), version="3.4.23")


def test_program_with_the_version_in_its_name(cluster):
    def rename_program(setup):
        setup = setup.with_commands(f"ln {PROGRAM} {PROGRAM}-3.6")
        return setup.with_options("ExecStart=", f"ExecStart={PROGRAM}-3.6")

    assert_accepted(cluster, rename_program)


def test_low_limits(cluster):
    assert_accepted(cluster, options("LimitNOFILE=256", "TasksMax=20", "MemoryMax=200M", "Nice=5"))
