"""Every thread of the program starts here."""

from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from threading import Thread


def start_thread[**P](name: str, work: Callable[P, object], /, *args: P.args, **options: P.kwargs) -> Thread:
    """Run a function that handles its own errors. Its thread never delays the end of the program."""
    thread = Thread(target=work, args=args, kwargs=options, name=name, daemon=True)
    thread.start()
    return thread


def start_in_background[**P, T](work: Callable[P, T], *args: P.args, **options: P.kwargs) -> Future[T]:
    """Run a function that waits for the network in a thread. The future gives its result or its error."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(work(*args, **options))
        except BaseException as error:
            future.set_exception(error)

    start_thread("background", run)
    return future


def result_within[T](seconds: float, work: Future[T]) -> T | None:
    """Return the result of started work; None if it takes longer. The work then goes on."""
    return work.result() if wait([work], seconds).done else None


def in_parallel[T, U](work: Callable[[T], U], items: Iterable[T], workers: int) -> list[U]:
    """Do local work on all items, and return the results in order. The first error is raised when all have ended."""
    with ThreadPoolExecutor(workers) as pool:
        futures = [pool.submit(work, item) for item in items]
    return [future.result() for future in futures]
