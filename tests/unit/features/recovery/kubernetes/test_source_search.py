"""Without a named source, a restore of keys chooses one. A named source that lacks the keys leads to one that has them.

`kube` is a simulated etcd with Kubernetes' controllers. Each call of `put` or `delete` is one revision.
"""

import re
import shlex

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.observed.data.keys import Selection
from etcdctl_remote.values.dangers import Circumstance
from tests.simulation.cluster import Crash
from tests.simulation.kube_values import Stored
from tests.unit.features.backups.backup_files import flip_bit
from tests.unit.features.recovery.kubernetes.namespaces import BASE, OUTSIDE, SHOP
from tests.unit.features.recovery.kubernetes.shop import WEB, WEB_1

CHOOSE = 0
LONG = 101  # writes, after which a deletion is long past
MANY = [f"{number:02}" for number in range(40)]
ACCEPT = {"confirm": "demo", "allow": "several-deletions"}


def put(kube, names, value=b"1", lease=0):
    kube.etcd.commit({f"/app/{name}".encode(): value for name in names}, lease)


def delete(kube, names):
    put(kube, names, None)


def write_elsewhere(kube, revisions):
    for _ in range(revisions):
        kube.etcd.commit({b"/other": b"1"})


def app(kube):
    keys = kube.etcd.history[-1].items()
    return {key[5:].decode(): state.value for key, state in keys if key.startswith(b"/app/")}


def restore(kube, source=CHOOSE, **consent):
    return kube.restore(source, b"/app/", **consent)


def prefixes(*names):
    return Selection(tuple(f"/app/{name}".encode() for name in names))


def failure(kube, source=CHOOSE, kind=UsageError):
    before = kube.etcd.revision
    with pytest.raises(kind, match="nothing was changed") as caught:
        restore(kube, source)
    assert kube.etcd.revision == before
    return caught.value


def choices(kube):
    """Return the sources that a script is offered in place of a guess."""
    error = failure(kube, kind=Refused)
    assert error.code == "several-deletions"
    sources = (shlex.split(command)[2] for command in error.hosts.values())
    return [int(source) if source.isdigit() else source for source in sources]


def test_the_history_has_the_last_values_and_a_small_deletion_from_long_before_stays(kube):
    put(kube, [*MANY, "x"])
    kube.backup()
    delete(kube, "x")
    put(kube, ["00", "new"], b"2")
    write_elsewhere(kube, LONG)
    delete(kube, [*MANY, "new"])
    plan = restore(kube)
    assert app(kube) == dict.fromkeys(MANY, b"1") | {"00": b"2", "new": b"2"}
    assert plan.note_texts[:2] == (
        "revision 105 is the cluster's history just before the last deletion: 41 keys in revision 106",
        "small deletions from long before are not undone (1 key). For the largest, 1 key in revision 3, run "
        "`restore --revision 2 --prefix /app/`",
    )
    assert not restore(kube), "a second run does not go on to the earlier deletion"


@pytest.mark.parametrize("compacted", [False, True])
@pytest.mark.parametrize(
    ("earlier", "between", "later", "is_rival"),
    [
        pytest.param(MANY[:1], LONG, MANY[1:], False, id="small, long before all went"),
        pytest.param(MANY[:1], 3, MANY[1:], True, id="few writes between"),
        pytest.param(MANY[:12], LONG, MANY[12:], True, id="not small"),
        pytest.param(MANY[:1], LONG, MANY[2:], True, id="the last was only a part"),
    ],
)
def test_an_earlier_deletion_is_a_rival_with_one_exception(
    kube, earlier, between, later, is_rival, compacted
):
    put(kube, MANY)
    kube.backup()
    delete(kube, earlier)
    write_elsewhere(kube, between)
    kube.backup()
    delete(kube, later)
    if compacted:
        kube.etcd.compact()
    plan = restore(kube, **ACCEPT)
    assert [danger.code for danger in plan.dangers] == [Circumstance.SEVERAL_DELETIONS] * is_rival
    assert app(kube).keys() == set(MANY) - set(earlier)


def test_a_script_that_deletes_key_by_key_among_other_clients_is_one_deletion(kube):
    put(kube, "abcd")
    for name in "abcd":
        delete(kube, name)
        put(kube, ["lock"], lease=7)
        delete(kube, ["lock"])
        write_elsewhere(kube, 2)
    restore(kube)
    assert sorted(app(kube)) == list("abcd")


@pytest.mark.parametrize("after", [[11], range(39)], ids=["once", "each time"])
@pytest.mark.parametrize("write", [lambda kube: put(kube, ["new"]), lambda kube: write_elsewhere(kube, 20)])
def test_a_loop_that_writes_interrupt_is_refused_with_commands_that_bring_all_back(kube, write, after):
    put(kube, MANY)
    for number, name in enumerate(MANY):
        delete(kube, [name])
        if number in after:
            write(kube)
    last, whole = choices(kube)
    restore(kube, last)
    assert choices(kube) == [last, whole], "a second run does not say that nothing is to do"
    restore(kube, whole)
    assert app(kube).keys() >= set(MANY)
    assert not restore(kube)


def test_a_person_sees_the_choices_and_may_accept_the_last_deletion(kube):
    put(kube, "abcx")
    delete(kube, "x")
    kube.backup()  # on a quiet cluster, only this shows that time has passed
    for name in "abc":
        delete(kube, name)
    plan = restore(kube, **ACCEPT)
    assert sorted(app(kube)) == list("abc")
    assert "for /app/, 1 key in revision 3, run `restore --revision 2 --prefix /app/`" in plan.note_texts
    assert not restore(kube, **ACCEPT)


@pytest.mark.parametrize("compacted", ["neither", "the first", "both"])
@pytest.mark.parametrize("wanted", [prefixes("u", "o"), Selection(keys=(b"/app/u1", b"/app/o1"))])
def test_each_prefix_and_key_gets_its_own_source(kube, wanted, compacted):
    put(kube, ["u1", "o1"])
    kube.backup()
    delete(kube, ["u1"])
    if compacted == "the first":
        kube.etcd.compact()
    put(kube, ["o1"], b"2")
    kube.backup()
    delete(kube, ["o1"])
    if compacted == "both":
        kube.etcd.compact()
    plan = kube.restore(CHOOSE, wanted)
    assert app(kube) == {"u1": b"1", "o1": b"2"}
    assert " and " in plan.title
    assert not kube.restore(CHOOSE, wanted)


def test_a_deletion_that_the_command_names_too_is_no_rival(kube):
    put(kube, "abx")
    delete(kube, "x")
    delete(kube, "ab")
    kube.restore(CHOOSE, prefixes("", "x"))
    assert sorted(app(kube)) == list("abx")


def test_a_prefix_without_a_deletion_is_refused_unless_the_cluster_has_its_keys(kube):
    put(kube, "ab")
    kube.backup()
    delete(kube, "a")
    with pytest.raises(Refused, match="found no deletion of /app/typo") as caught:
        kube.restore(CHOOSE, prefixes("a", "typo"))
    assert "may be newer than all of them" in caught.value.hint
    assert caught.value.hint.endswith("`restore --prefix /app/a`")
    assert sorted(app(kube)) == ["b"]
    kube.restore(CHOOSE, prefixes("a", "b"))
    assert sorted(app(kube)) == ["a", "b"]


def test_the_advice_to_overwrite_names_the_chosen_source(kube):
    put(kube, "ab")
    delete(kube, "a")
    put(kube, "b", b"2")
    assert restore(kube).note_texts[-1].endswith("unless you add `--overwrite --revision 2`: /app/b")


def test_the_plan_says_where_a_compacted_history_begins(kube):
    put(kube, "abc")
    delete(kube, "a")
    kube.etcd.compact()
    delete(kube, "b")
    delete(kube, "c")
    assert (
        "the history begins at revision 3. For keys that were deleted earlier" in restore(kube).note_texts[1]
    )


@pytest.mark.parametrize("later", ["d", "def", "defg"])
def test_several_likely_deletions_are_listed_with_commands_that_work(kube, later):
    put(kube, "abc" + later)
    delete(kube, "abc")
    delete(kube, later)
    error = failure(kube, kind=Refused)
    assert error.code == "several-deletions"
    assert list(error.hosts.values()) == [
        f"`restore --revision {number} --prefix /app/`" for number in (3, 2)
    ]
    restore(kube, 2)
    assert sorted(app(kube)) == list("abc" + later)


def test_a_deletion_that_was_undone_is_no_rival(kube):
    put(kube, "abc")
    for value in (b"2", b"3"):
        put(kube, "a", value)
        delete(kube, "abc")
        restore(kube)
        assert app(kube) == {"a": value, "b": b"1", "c": b"1"}


@pytest.mark.parametrize("compacted", [False, True])
def test_a_killed_run_is_finished_by_the_same_command(kube, compacted):
    names = [str(number) for number in range(300)]
    put(kube, [*names, "x"])
    kube.backup()
    delete(kube, "x")
    write_elsewhere(kube, LONG)
    kube.backup()
    delete(kube, names)
    kube.etcd.transactions_until_kill = 1
    with pytest.raises(Crash):
        restore(kube)
    assert 0 < len(app(kube)) < 300
    kube.etcd.transactions_until_kill = None
    if compacted:
        kube.etcd.compact()
    restore(kube)
    assert app(kube).keys() == set(names)


def test_after_a_compaction_the_newest_backup_from_before_the_deletion_is_taken(kube):
    put(kube, "ab", b"older")
    kube.backup()
    put(kube, "ab")
    wanted = kube.backup()
    flip_bit(kube.backup().path)
    delete(kube, "ab")
    put(kube, "n")
    put(kube, ["lock"], lease=7)
    kube.backup()
    delete(kube, ["lock"])
    kube.etcd.compact()
    plan = restore(kube)
    assert sorted(app(kube)) == list("abn")
    assert plan.title == f"restore keys from {wanted.name}"
    assert re.search(f"begins at revision 7.*{wanted.name}.*last backed up", plan.note_texts[0])
    assert "cannot be read" in kube.warnings[0]
    kube.backup()
    assert not restore(kube), "a second run does not go on to the older backup"


@pytest.mark.parametrize("fields", [{"cluster_id": 5}, {"fell_from": 99}])
def test_a_backup_of_another_history_is_not_chosen(kube, fields):
    put(kube, "ab")
    kube.backup()
    put(kube, "ab", b"other")
    kube.backup(**fields)
    delete(kube, "ab")
    kube.etcd.compact()
    restore(kube)
    assert app(kube) == {"a": b"1", "b": b"1"}


def test_a_backup_from_before_a_restore_is_named(kube):
    put(kube, "ab")
    backup = kube.backup(cluster_id=5)
    delete(kube, "ab")
    kube.etcd.compact()
    error = failure(kube, kind=Refused)
    assert list(error.hosts.values()) == [f"`restore --from {backup.name} --prefix /app/`"]


def test_without_a_deletion_the_hint_says_whether_the_keys_exist(kube):
    write_elsewhere(kube, 1)
    assert re.fullmatch("there is no backup to search, .*check the spelling", failure(kube).hint)
    put(kube, "a")
    kube.backup()
    assert failure(kube).hint.startswith("the cluster has such keys")


def test_a_backup_that_lacks_the_keys_names_the_revision_and_the_backup_that_have_them(kube):
    put(kube, "ab")
    full = kube.backup()
    delete(kube, "ab")
    error = failure(kube, kube.backup())
    assert re.findall("`(.+?)`", error.hint) == [
        "restore --revision 2 --prefix /app/",
        f"restore --from {full.name} --prefix /app/",
    ]


def test_a_key_that_the_backup_lacks_beside_one_that_it_has_gets_its_own_advice(kube):
    put(kube, "a")
    backup = kube.backup()
    put(kube, ["b c"])
    delete(kube, ["a", "b c"])
    plan = kube.restore(backup, Selection(keys=(b"/app/a", b"/app/b c")))
    assert plan.note_texts[-1].endswith(r"run `restore --revision 3 --key '/app/b\x20c'`")
    plan = kube.restore(backup, Selection(keys=(b"/app/a", b"typo")))
    assert plan.note_texts[1].startswith(f"{backup.name} has nothing for typo; there is no backup to search")
    assert (plan.incomplete, plan.left_out) == (True, ("typo",)), "a part is no success"


def terminate_slowly(kube, midway=lambda: None):
    """Delete `shop` as Kubernetes does: object by object, among the writes of others."""
    contents = [each for each in kube.contents().values() if each != SHOP]
    kube.etcd.put(SHOP.but(deleting=True))
    for number, each in enumerate(contents):
        kube.etcd.delete(each)
        write_elsewhere(kube, 15)
        if number == 1:
            kube.etcd.put(SHOP.but(deleting=True, finalizers=("a",)))
            midway()
    kube.etcd.delete(SHOP)


def test_a_namespace_comes_back_as_it_was_before_it_began_to_terminate(kube):
    retired = Stored("ConfigMap", "retired")
    kube.start(*OUTSIDE, *BASE, retired)
    kube.etcd.put(WEB, WEB_1)
    kube.etcd.delete(retired)
    before = kube.contents()
    terminate_slowly(kube)
    with pytest.raises(Refused, match="several deletions of shop"):
        kube.restore(CHOOSE)
    kube.restore(CHOOSE, **ACCEPT)
    assert kube.contents() == before

    # Events and Pods that go afterwards are no deletion.
    routine = [Stored("Event", "e"), Stored("Pod", "p", owners=(WEB_1,))]
    kube.etcd.put(*routine)
    kube.etcd.delete(*routine)
    assert "5 keys in revisions" in kube.restore(CHOOSE, **ACCEPT).note_texts[0]


def test_a_namespace_whose_deletion_is_partly_compacted_comes_from_a_backup(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB, WEB_1)
    before = kube.contents()
    terminate_slowly(kube, lambda: (kube.backup(), kube.etcd.compact()))
    assert kube.restore(CHOOSE).title.endswith(backup.name)
    assert kube.contents() == before


def test_an_object_with_a_finalizer_comes_back_without_its_mark(kube):
    held = Stored("ConfigMap", "held", finalizers=("a",))
    kube.start(*OUTSIDE, *BASE, held)
    kube.etcd.put(held.but(deleting=True))
    write_elsewhere(kube, 20)
    kube.etcd.delete(held)
    kube.restore(CHOOSE, held.key)
    assert kube.etcd.objects[held.key] == held


def test_an_object_that_has_long_been_terminating_does_not_hide_newer_backups(kube):
    kube.start(*OUTSIDE, *BASE)
    kube.etcd.put(Stored("ConfigMap", "stuck", finalizers=("a",), deleting=True))
    kube.etcd.put(WEB)
    backup = kube.backup()
    kube.etcd.delete(WEB)
    kube.etcd.compact()
    assert kube.restore(CHOOSE).title == f"restore 1 object of shop from {backup.name}"


def test_a_backup_that_has_only_the_remaining_keys_leads_to_the_search(kube):
    put(kube, "ab")
    delete(kube, "a")
    assert "without `--from` and `--revision`" in restore(kube, kube.backup()).note_texts[-1]


def test_a_misspelled_namespace_gets_similar_names(kube):
    kube.start(*OUTSIDE, *BASE)
    terminate_slowly(kube)
    with pytest.raises(UsageError) as caught:
        kube.restore(CHOOSE, "shpo")
    assert caught.value.hint.endswith("similar names: shop")


@pytest.mark.parametrize("both_compacted", [False, True])
def test_a_small_deletion_does_not_hide_a_large_one_that_is_compacted(kube, both_compacted):
    put(kube, "abcx")
    full = kube.backup()
    delete(kube, "abc")
    write_elsewhere(kube, 1)
    kube.etcd.compact()
    later = kube.backup()
    delete(kube, "x")
    if both_compacted:
        write_elsewhere(kube, 1)
        kube.etcd.compact()
    error = failure(kube, kind=Refused)
    assert error.code == "several-deletions"
    assert list(error.hosts.values()) == [
        f"`restore {f'--from {later.name}' if both_compacted else '--revision 4'} --prefix /app/`",
        f"`restore --from {full.name} --prefix /app/`",
    ]


def test_a_series_whose_start_is_compacted_names_the_backup_with_the_first_keys(kube):
    put(kube, "abcd")
    full = kube.backup()
    delete(kube, "a")
    kube.etcd.compact()
    for name in "bcd":
        delete(kube, name)
    assert choices(kube) == [3, full.name]


def test_a_deletion_is_found_behind_backups_that_were_taken_after_it(kube):
    put(kube, MANY)
    full = kube.backup()
    delete(kube, MANY[1:])
    for _ in range(12):
        write_elsewhere(kube, 1)
        kube.backup()
    kube.etcd.compact()
    delete(kube, MANY[:1])
    assert choices(kube) == [15, full.name]


def test_a_newer_backup_that_cannot_be_read_is_a_danger(kube):
    put(kube, "a")
    kube.backup()
    put(kube, "b")
    flip_bit(kube.backup().path)
    delete(kube, "ab")
    kube.etcd.compact()
    assert failure(kube, kind=Refused).code == "unread-backups"
