"""An edit of the unit's template restarts the members if it matters, and must keep the guard."""

import shutil

import pytest

from etcdctl_remote.desired.host import render, unit_template
from etcdctl_remote.desired.host.build_host_spec import Membership, host_spec
from etcdctl_remote.desired.host.spec import Platform
from etcdctl_remote.errors import UsageError
from tests.unit.desired.inventories import fake_pki, parse_inventory

NICE = ("Type=notify", "Type=notify\nCPUWeight=500")


@pytest.fixture
def edit(tmp_path, monkeypatch):
    """Return a function that replaces a text in a copy of the template, which is then in use."""

    def forget():
        for cached in (render._render, render._jinja_environment, unit_template.is_edited):
            cached.cache_clear()

    def replace_text(old, new):
        file = folder / render.UNIT
        assert old.encode() in file.read_bytes()
        file.write_bytes(file.read_bytes().replace(old.encode(), new.encode()))
        forget()

    folder = shutil.copytree(render.templates(), tmp_path / "templates")
    monkeypatch.setattr(render, "templates", lambda: folder)
    yield replace_text
    forget()


def spec(state="existing", initial_cluster="", **platform):
    cluster = parse_inventory()
    membership = Membership("token-1", state, fake_pki(), initial_cluster=initial_cluster)
    return host_spec(cluster, cluster.nodes[0], membership, Platform(**platform))


def test_the_shipped_template_restarts_no_cluster():
    assert not unit_template.is_edited()


def test_each_edit_that_matters_changes_the_digest_and_gets_a_trial(edit):
    shipped = spec()
    edit(*NICE)
    edited = spec()
    edit("CPUWeight=500", "CPUWeight=600")
    assert len({shipped.digest, edited.digest, spec().digest}) == 3
    assert (shipped.has_default_unit, edited.has_default_unit) == (True, False)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("[Service]\n", "[Service]\n# ours\n\n"),
        ("Description=etcd", "Description=our etcd"),
        ("\n", "\r\n"),
        ("# Written by", "\ufeff# Written by"),
    ],
)
def test_an_edit_without_effect_keeps_the_digest(edit, old, new):
    shipped = spec()
    edit(old, new)
    assert spec().digest == shipped.digest


def test_with_an_edited_template_the_first_start_and_new_members_cause_no_restart(edit):
    edit(*NICE)
    assert spec("new").digest == spec().digest == spec(initial_cluster="n1=https://10.0.0.1:2380").digest


@pytest.mark.parametrize("platform", [{"systemd": 252}, {"systemd": 257}, {"selinux": True}])
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("AssertPathExistsGlob", "# AssertPathExistsGlob"),
        ("{{ guard }}", ""),
        ("exec ln -sT identity", "exec true"),
        ("[Install]", "ExecStartPost=\n[Install]"),
    ],
)
def test_a_template_without_the_guard_is_refused(edit, platform, old, new):
    edit(*NICE)
    spec(**platform)
    edit(old, new)
    with pytest.raises(UsageError, match=r"etcd\.service\.j2 would let a member start without its data"):
        spec(**platform)


def test_a_newer_systemd_also_needs_the_guards_command(edit):
    edit("{% if guards_by_command %}", "{% if false %}")
    spec(systemd=252)
    with pytest.raises(UsageError, match="lacks the line that begins with ExecStartPre"):
        spec(systemd=257)


@pytest.mark.parametrize(
    ("new", "message"),
    [("{{ name }", r"etcd\.service\.j2:3: unexpected"), ("{{ nam }}", "'nam' is undefined")],
)
def test_a_mistake_names_the_file(edit, new, message):
    edit("{{ name }}", new)
    with pytest.raises(UsageError, match=message):
        spec()
