"""The mistakes in certificates, keys and CA files. A file's content decides which mistakes apply to it."""

from dataclasses import replace
from functools import partial

from .certificates import CLIENT, FUTURE, PAST, SERVER, Certificate, key_pem, new_key
from .mistake import Mistake, setting_names, word
from .setups import CA_NAME, File, key_of

EXPIRED = "expired"
NOT_YET_VALID = "valid only later"
OF_ANY_FILE = {
    "missing": lambda file: None,
    "empty": lambda file: replace(file, content=b""),
    "garbled": lambda file: replace(file, content=file.content[:90] + file.content[130:]),
    "unreadable": lambda file: File(file.content, mode=0o600, owner="root"),
}
OF_A_CA = {
    EXPIRED: lambda ca, host: replace(ca, days=PAST),
    "another CA": lambda ca, host: Certificate("other CA"),
    "another CA of the same name": lambda ca, host: Certificate(CA_NAME),
}
OF_A_LEAF = {
    EXPIRED: lambda leaf, host: replace(leaf, days=PAST),
    NOT_YET_VALID: lambda leaf, host: replace(leaf, days=FUTURE),
    "signed by a second CA": lambda leaf, host: replace(leaf, issuer=Certificate("other CA")),
    "signed by a second CA of the same name": lambda leaf, host: replace(leaf, issuer=Certificate(CA_NAME)),
    "without names": lambda leaf, host: replace(leaf, addresses=()),
    "for the second address": lambda leaf, host: replace(leaf, addresses=(host.second, *leaf.addresses[1:])),
    "only for servers": lambda leaf, host: replace(leaf, usages=(SERVER,)),
    "only for clients": lambda leaf, host: replace(leaf, usages=(CLIENT,)),
}


def mistakes(setup, other):
    for path in setup.files:
        names = _names(path, setup)
        for way, change in OF_ANY_FILE.items():
            yield Mistake(path, way, partial(_change_file, path, change), names, weight=0.5)
        certificate = setup.certificates.get(path)
        if certificate is None:  # the file is a key
            yield Mistake(path, "a fresh key", partial(_change_file, path, _with_new_key), names)
            yield Mistake(path, "another member's", partial(_copy_from_other, [path]), names)
            continue
        for way, change in (OF_A_LEAF if certificate.issuer else OF_A_CA).items():
            yield Mistake(path, way, partial(_reissue, path, change), names)
        if certificate.issuer:
            both = (*names, *_names(key_of(path), setup))
            yield Mistake(path, "another member's", partial(_copy_from_other, [path]), names)
            yield Mistake(
                path, "another member's, with its key", partial(_copy_from_other, [path, key_of(path)]), both
            )


def _names(path, setup):
    settings = [setting for setting, value in setup.settings.items() if value == path]
    return (word(path), *(name for setting in settings for name in setting_names(setting)))


def _with_new_key(file):
    return replace(file, content=key_pem(new_key()))


def _change_file(path, change, setup, other):
    return setup.with_files({path: change(setup.files[path])})


def _reissue(path, change, setup, other):
    return setup.with_files({path: File(change(setup.certificates[path], setup.host).pem())})


def _copy_from_other(paths, setup, other):
    return setup.with_files({path: other.files[path] for path in paths})
