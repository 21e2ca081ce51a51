import subprocess
import sys


def test_an_older_python_gets_an_error_instead_of_a_traceback():
    code = "import sys; sys.hexversion = 0x030E08F0; import etcdctl_remote"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.startswith("error: etcdctl-remote needs Python 3.15")
