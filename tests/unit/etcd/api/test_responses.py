import gc
import sys
from types import SimpleNamespace

from etcdctl_remote.etcd.api.responses import body_of


def test_a_response_that_timed_out_prints_nothing_when_it_is_collected(monkeypatch):
    """Cron would mail the traceback."""

    def time_out():
        raise TimeoutError

    def keep_error_in_a_cycle():
        errors = []
        try:
            body_of(SimpleNamespace(receive=time_out), SimpleNamespace())
        except TimeoutError as error:
            errors.append(error)

    gc.freeze()  # only the garbage of this test counts
    printed = []
    monkeypatch.setattr(sys, "unraisablehook", printed.append)
    keep_error_in_a_cycle()
    gc.collect()
    assert printed == []
