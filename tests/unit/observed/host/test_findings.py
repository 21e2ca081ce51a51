"""The order and the JSON of a preflight's findings."""

from etcdctl_remote.observed.host.findings import CheckResult, Grade, document, worst_last

FINDINGS = (
    CheckResult("n1", "disk", Grade.FAIL, "1 GiB free, 2 needed"),
    CheckResult("n1", "ssh", Grade.PASS, "ops@10.0.0.11"),
    CheckResult("n2", "clock", Grade.WARN, "0.7 s ahead"),
    CheckResult("n2", "ssh", Grade.PASS, "ops@10.0.0.12"),
)


def test_failures_are_sorted_last() -> None:
    """A terminal shows the end of a long table. The other findings keep their order."""
    assert [(f.node, f.check) for f in worst_last(FINDINGS)] == [
        ("n1", "ssh"),
        ("n2", "ssh"),
        ("n2", "clock"),
        ("n1", "disk"),
    ]


def test_json_document_lists_node_check_result_and_message() -> None:
    assert document(FINDINGS[:1]) == {
        "result": [{"node": "n1", "check": "disk", "result": "fail", "message": "1 GiB free, 2 needed"}]
    }
