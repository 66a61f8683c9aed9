"""Tests deploy/verify_audit.py with logs that are built here from docs/audit-format.md."""

import base64
import contextlib
import importlib.util
import io
import json
import subprocess
import sys
import tarfile
import tempfile
import time
import unittest
from hashlib import sha256
from pathlib import Path
from unittest import mock

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

REPOSITORY = Path(__file__).resolve().parents[2]
SCRIPT = REPOSITORY / "deploy/verify_audit.py"
sys.dont_write_bytecode = True
spec = importlib.util.spec_from_file_location("verify_audit", SCRIPT)
verifier = importlib.util.module_from_spec(spec)
spec.loader.exec_module(verifier)

KINDS = ["enrolment", "intent", "record", "approval", "freeze", "removal", "token", "budget"]
KINDS += ["recovery", "level", "note", "maintenance", "voters", "handover"]
ORIGIN, LATER, TIME = "hale/c/1", "hale/c/2", 1_700_000_000

# Accepted by filippo.io/torchwood. The leaves are `entry 0` to `entry 6`.
VECTOR_POLICY = """\
# checkpoint 7 mMl/C6MXXNCLAx3QhLncTmSbZNGijm6mlGRlAxc6tYc=
log example.com/hale+e1fe75a4+AYqI4910CfGV/VLbLTy6XXLKZwm/HZQSG/N0iAG0D29c
witness v1 example.com/hale/v1+4e68db16+BIE5dw6ofRdfVqNUZsNMfszLjYqRtO43ol32D1uPybOU
witness v2 example.com/hale/v2+97bf5dfc+BO1JKMYo0cLG6ukDOJBZlWEpWSc6XGP5NjbBRhSshzfR
witness v3 example.com/hale/v3+0423b91f+BMqTrBcFGHBx1nuDx/8O/oEI6OxFMFdddyaHkzPb2r58
group voters 2 v1 v2 v3
quorum voters
"""
VECTOR_PROOF = """\
c2sp.org/tlog-proof@v1
index 5
SFM123z+yWXxX/dF/GJcQdXqJkaTaTAWWCj3PdS2iFQ=
vhV4G2KKKEFMHIoRuG24Qi+hBBIV/g18RJbSPNoeQUI=
l5nzB1F+9RfCIF35tndivzR1ayAJn7ffzOdrzr0nOy4=

example.com/hale
7
mMl/C6MXXNCLAx3QhLncTmSbZNGijm6mlGRlAxc6tYc=

— example.com/hale 4f51pONbrEOlu2OaVzujvtd/60euSubI/EVQq/hQwxkfD/CdQwZUOZHL4LASyZdqkExqrb5aEJm4\
vtWemlakS84+Mgk=
— example.com/hale/v1 TmjbFgAAAABlU/EAr29ovblO3F4/b9mJcg49mooWobsapV8U3bxYPPwXGxCOQ+HDAJOqi5lk4\
zy8jIxzv4ZgphIFRgY4AUxiShBSAQ==
— example.com/hale/v2 l79d/AAAAABlU/EASya4xTMZRnMD2ioEZUCtjJP2LtwVa220yEYW7RS/pHrhHX1qDrg6rK97M\
NDrDV4DLTVLDCosfC1QTuNl4EFyCQ==
"""


class Key:
    def __init__(self, host):
        private = Ed25519PrivateKey.from_private_bytes(sha256(host.encode()).digest())
        self.host, self.sign = host, private.sign
        self.public = private.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        self.hex = self.public.hex()
        self.member = {"host": host, "node": self.hex}

    def id(self, name, kind):
        return sha256(name.encode() + b"\n" + bytes([kind]) + self.public).digest()[:4]

    def verifier_key(self, name, kind):
        return f"{name}+{self.id(name, kind).hex()}+{b64(bytes([kind]) + self.public)}"

    def cosign(self, name, text, at=TIME):
        signature = self.sign(f"cosignature/v1\ntime {at}\n{text}".encode())
        return f"— {name} {b64(self.id(name, 4) + at.to_bytes(8, 'big') + signature)}\n"


A, B, C, D, E, LOG, WITNESS = map(Key, ["a", "b", "c", "d", "e", "log", "witness"])


def b64(data):
    return base64.b64encode(data).decode()


def digest(data):
    return "sha256:" + data.hex()


def jsonl(lines):
    return "".join(json.dumps(x, separators=(",", ":"), ensure_ascii=False) + "\n" for x in lines)


def split(leaves):
    return 1 << (len(leaves) - 1).bit_length() - 1


def root(leaves):
    if len(leaves) < 2:
        return leaves[0] if leaves else sha256().digest()
    return sha256(b"\1" + root(leaves[: split(leaves)]) + root(leaves[split(leaves) :])).digest()


def inclusion(index, leaves):
    if len(leaves) == 1:
        return []
    k = split(leaves)
    if index < k:
        return inclusion(index, leaves[:k]) + [root(leaves[k:])]
    return inclusion(index - k, leaves[k:]) + [root(leaves[:k])]


def consistency(size, leaves, whole=True):
    if size == len(leaves):
        return [] if whole else [root(leaves)]
    k = split(leaves)
    if size <= k:
        return consistency(size, leaves[:k], whole) + [root(leaves[k:])]
    return consistency(size - k, leaves[k:], False) + [root(leaves[:k])]


class Log:
    """Starts with 3 enrolments, a voter change (3, 4), an intent (5) and its record (6)."""

    def __init__(self, empty=False):
        self.lines, self.leaves, self.changes, self.tip = [], [], [], bytes(32)
        self.origin, self.voters, self.log_key = ORIGIN, [], LOG
        if not empty:
            for key in (A, B, C):
                self.add("enrolment", key.member)
            self.change([A, B, C])
            self.add("intent", {"plan": {"host": "a", "incident": "inc"}}, fence=1)
            self.add("record", {"text": 'é\x7f\u2028"', "audit_metadata": {"fence": 1}}, fence=1)

    def add(self, kind, body, key=A, fence=0, signature=None):
        text = body if isinstance(body, str) else json.dumps(body, ensure_ascii=False)
        code, body, index = bytes([KINDS.index(kind)]), text.encode(), len(self.lines)
        signature = signature or key.sign(b"hale-entry-v1\0" + code + body)
        data = b"HALE\1" + code + index.to_bytes(8, "big") + fence.to_bytes(8, "big") + self.tip
        data += key.public + signature + len(body).to_bytes(4, "big") + body
        line = {"index": index, "kind": kind, "fence": fence, "previous_hash": digest(self.tip)}
        self.tip = sha256(data).digest()
        line.update(hash=digest(self.tip), signer=key.hex, signature=signature.hex(), body=text)
        self.lines.append(line)
        self.leaves.append(sha256(b"\0" + data).digest())
        return self

    def propose(self, voters):
        body = {"schema": "hale.voters.v1", "origin": self.origin, "log_key": self.log_key.hex}
        return self.add("voters", {**body, "voters": [key.member for key in voters]})

    def change(self, voters, cosigners=None):
        note = self.propose(voters).note(cosigners or list(dict.fromkeys(self.voters + voters)))
        self.changes.append(self.proven(len(self.lines) - 1, note))
        self.voters = voters
        return self.add("handover", {"checkpoint": note})

    def recover(self, key=A, **body):
        return self.add("recovery", {**key.member, "lost": [B.hex, C.hex], **body}, key)

    def restart(self):
        self.origin, self.voters = LATER, []
        return self.change([A])

    def note(self, cosigners=None, size=None, at=TIME, witness=False):
        leaves = self.leaves[:size]
        text = f"{self.origin}\n{len(leaves)}\n{b64(root(leaves))}\n"
        signature = self.log_key.id(self.origin, 1) + self.log_key.sign(text.encode())
        note = f"{text}\n— {self.origin} {b64(signature)}\n"
        for key in cosigners or self.voters:
            note += key.cosign(f"{self.origin}/{key.host}", text, at)
        return note + (WITNESS.cosign("witness", text) if witness else "")

    def trust(self, witness=False):
        lines = [f"# checkpoint {len(self.leaves)} {b64(root(self.leaves))}"]
        lines.append(f"log {self.log_key.verifier_key(self.origin, 1)}")
        for key in self.voters:
            lines.append(f"witness {key.host} {key.verifier_key(f'{self.origin}/{key.host}', 4)}")
        hosts = " ".join(key.host for key in reversed(self.voters))
        lines.append(f"group voters {len(self.voters) // 2 + 1} {hosts}")
        if witness:
            lines += [f"witness w {WITNESS.verifier_key('witness', 4)}", "group outside all w"]
            lines.append("group everyone all voters outside")
        return "\n".join(lines) + f"\nquorum {'everyone' if witness else 'voters'}\n"

    def export(self, note=None, key=A):
        size, top = len(self.leaves), root(self.leaves)
        signature = key.sign(b"hale-checkpoint-v1\0" + size.to_bytes(8, "big") + top + self.tip)
        own = {"size": size, "root": digest(top), "tip": digest(self.tip), "signer": key.hex}
        last = {"checkpoint": {**own, "signature": signature.hex()}}
        if note is not False and self.voters:
            last["note"] = note or self.note()
            if (covered := int(last["note"].split()[1])) < size:
                last["consistency"] = [digest(x) for x in consistency(covered, self.leaves)]
        return jsonl([{"format": "hale.audit.export", "version": 1}, *self.lines, last])

    def segment(self, first, end, previous=None, note=True):
        header = {"format": "hale.audit.segment", "version": 1, "origin": self.origin}
        header.update(first=first, previous=previous and {"key": previous, "version_id": None})
        last = [{"note": self.note(size=end)}] if note else []
        return jsonl([header, *self.lines[first:end], *last])

    def proven(self, index, note):
        path = "".join(b64(x) + "\n" for x in inclusion(index, self.leaves))
        text = f"c2sp.org/tlog-proof@v1\nindex {index}\n{path}\n{note}"
        return {"entry": self.lines[index], "proof": text}

    def proof(self, entries=(5, 6), enrolments=(0,), incident="inc", note=None):
        proof = {"format": "hale.audit.proof", "version": 1, "incident_id": incident}
        for name, indexes in (("entries", entries), ("enrolments", enrolments)):
            proof[name] = [self.proven(index, note or self.note()) for index in indexes]
        return json.dumps({**proof, "changes": self.changes}, indent=1, sort_keys=True)

    def extract(self, entries=(5, 6)):
        header = {"format": "hale.audit.extract", "version": 1, "filter": "kind=record"}
        lines = [{**header, "note": self.note(), "changes": self.changes}]
        for index in entries:
            path = [digest(x) for x in inclusion(index, self.leaves)]
            lines.append({**self.lines[index], "inclusion": path})
        return jsonl([*lines, {"entries": len(entries)}])


def segment_key(first, origin=ORIGIN):
    return f"segments/{origin.replace('/', '-')}/{first:020}.jsonl"


class Case(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory, self.log = Path(directory.name), Log()

    def write(self, name, data):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data.encode() if isinstance(data, str) else data)
        return path

    def verify(self, data, *arguments, **files):
        arguments = [str(data if isinstance(data, Path) else self.write("log", data)), *arguments]
        for name, text in files.items():
            arguments += [f"--{name}", str(self.write(name, text))]
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            status = verifier.main(arguments)
        self.assertRegex(output.getvalue(), r"\A[ -~\n]+\Z")
        return status, " ".join(output.getvalue().split())

    def check(self, status, expected, *arguments, **files):
        result = self.verify(*arguments, **files)
        self.assertEqual(result[0], status, result[1])
        self.assertRegex(result[1], expected)

    def accepts(self, *arguments, **files):
        self.check(0, *arguments, **files)

    def refuses(self, *arguments, **files):
        self.check(1, *arguments, **files)


class Vectors(Case):
    def test_torchwood_vector_verifies(self):
        voters = verifier.parse_trust(VECTOR_POLICY).voters
        index, note, path = verifier.parse_tlog_proof(VECTOR_PROOF)
        self.assertEqual(list(voters.endorse(note, 18).values()), [TIME, TIME])
        self.assertTrue(verifier.includes(note.head, index, sha256(b"\0entry 5").digest(), path))
        self.assertFalse(verifier.includes(note.head, index, sha256(b"\0entry 4").digest(), path))
        with self.assertRaisesRegex(verifier.Invalid, "only 1 of 3"):
            voters.endorse(verifier.Checkpoint(note.note[: note.note.rindex("—")]), 18)

    def test_tree_and_proofs_agree_with_the_recursive_definition(self):
        tree, leaves = verifier.Tree(), []
        for number in range(18):
            leaves.append(sha256(bytes([number])).digest())
            tree.append(leaves[-1])
            head = tree.head()
            self.assertEqual(head.root, root(leaves))
            for index, leaf in enumerate(leaves):
                path = inclusion(index, leaves)
                self.assertTrue(verifier.includes(head, index, leaf, path))
                self.assertFalse(verifier.includes(head, index + 1, leaf, path))
                self.assertFalse(verifier.includes(head, index, leaf, [*path, leaf]))
                old = verifier.Head(index + 1, root(leaves[: index + 1]))
                path = consistency(index + 1, leaves)
                self.assertTrue(verifier.extends(head, old, path))
                self.assertFalse(verifier.extends(head, old._replace(root=bytes(32)), path))

    def test_export_of_0_5_0_verifies_with_one_signer(self):
        with tarfile.open(REPOSITORY / "tests/compat/0.5.0/export.tar.xz") as archive:
            path = self.write("export.jsonl", archive.extractfile("export.jsonl").read())
        output = subprocess.check_output([sys.executable, SCRIPT, path], text=True)
        self.assertRegex(output, "(?s)Verified 30 entries.*Only one signer.*removed or reordered")
        self.refuses("rule 12", path, "--require-quorum")


class Honest(Case):
    def test_export_states_who_vouches_and_until_when(self):
        export = self.log.export(self.log.note([A, B]))
        self.accepts("2 of 3 voters taken from the log itself", export)
        self.accepts("complete up to 2023-11-14T22:13:20Z", export)
        trust = self.log.trust().replace("\n", "\r\n")
        self.accepts("2 of 3 voters of the pinned trust file", export, trust=trust)
        self.accepts("--key cosigned", export, "--key", A.hex, "--require-quorum")

    def test_trust_follows_voter_changes(self):
        trust = self.log.trust()
        self.log.change([A, D, E])
        for data in (self.log.export(), self.log.proof(), self.log.extract()):
            self.accepts("that succeed those of the pinned trust file", data, trust=trust)

    def test_proofs_and_extracts_do_not_claim_completeness(self):
        for data in (self.log.proof(), self.log.extract()):
            self.accepts("Verified 2 entries.*Completeness is not proved", data)
            self.refuses("cannot satisfy --since", data, since=self.log.note())

    def test_recoveries_origins_and_unknown_hosts_are_reported(self):
        for number in range(2 * verifier.MAX_NOTICES):
            self.log.add("approval", {"plan": {"host": f"\x1b[2J\x9b{number}"}})
        export = self.log.recover().restart().export()
        for statement in ("is a recovery", "starts the new origin", "no member had"):
            self.accepts(statement, export)

    def test_json_has_the_result(self):
        result = json.loads(self.verify(self.log.export(), "--json")[1])
        self.assertEqual((result["valid"], result["entries"]), (True, 7))
        result = json.loads(self.verify("", "--json")[1])
        self.assertEqual((result["valid"], result["entries"], "error" in result), (False, 0, True))

    def test_max_age_uses_the_time_that_a_majority_reaches(self):
        now, text = int(time.time()), self.log.note().split("\n\n")[0] + "\n"
        self.accepts("Verified", self.log.export(self.log.note(at=now)), "--max-age", "15m")
        note = self.log.note([A, B]) + C.cosign(f"{ORIGIN}/c", text, now)
        note += A.cosign(f"{ORIGIN}/a", text, now)
        self.refuses("--max-age", self.log.export(note), "--max-age", "7d")
        future = self.log.export(self.log.note(at=2**64 - 1))
        self.refuses("--max-age", future, "--max-age", "7d")
        self.accepts("in the future", future)


class Rules(Case):
    def refuses_entry(self, cause, *entry, **options):
        self.refuses(f"line 9, entry 7: .*{cause}", Log().add(*entry, **options).export())

    def test_01_hash_and_signature(self):
        self.refuses(r"entry 6: the hash.*rule 1\)", self.log.export().replace("é", "e"))
        self.refuses_entry(r"signature.*rule 1\)", "note", {}, signature=A.sign(b"other"))

    def test_02_member_types(self):
        for body in ("[]", "{", '{"x":NaN}', '{"plan":{"host":1}}', '{"plan":null,"plan":{}}'):
            self.refuses_entry("JSON|must occur once", "approval", body)
        for fence in ("true", "1.0", "-1", "9" * 5000, str(2**64)):
            self.refuses_entry("`fence`", "record", '{"audit_metadata":{"fence":' + fence + "}}")

    def test_03_node_and_host(self):
        self.refuses_entry("rule 3", "record", {"audit_metadata": {"node_id": B.hex}})
        self.refuses_entry("rule 3", "record", {"incident_context": {"host": "b"}})
        self.refuses_entry("rule 3", "approval", {"plan": {"host": "b"}})

    def test_04_fence_in_the_body(self):
        self.log.add("intent", {}, fence=2).add("record", {"audit_metadata": {"fence": 3}}, fence=2)
        self.refuses("rule 4", self.log.export())

    def test_05_signer_of_the_record(self):
        self.log.add("intent", {}, fence=2).add("record", {"schema": "hale.abandoned.v1"}, B, 2)
        self.accepts("Verified", self.log.export())
        self.log.add("intent", {}, fence=3).add("record", {}, B, 3)
        self.refuses("rule 5", self.log.export())
        self.refuses("rule 5", self.log.extract([9, 10]))

    def test_06_chain(self):
        del self.log.lines[5]
        self.refuses("expected entry 5.*rule 6", self.log.export())
        log = Log()
        log.tip = bytes(32)
        self.refuses("previous_hash.*rule 6", log.add("note", {}).export())

    def test_07_membership(self):
        self.refuses_entry("rule 7", "note", {}, D)
        self.refuses_entry("rule 7", "removal", D.member)
        self.refuses("rule 7", Log(empty=True).add("enrolment", B.member).export())
        self.refuses("rule 7", self.log.export(), "--key", B.hex)
        self.refuses("rule 7", self.log.add("removal", B.member).add("note", {}, B).export())

    def test_07_weak_keys(self):
        order_8 = "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac03"
        for key in ("00" * 32, "ee" + "ff" * 31, order_8 + "7a", order_8 + "fa"):
            self.refuses_entry("weak", "enrolment", {"host": "w", "node": key})

    def test_08_recovery(self):
        self.refuses_entry("rule 8", "recovery", B.member)
        self.refuses("rule 7", Log().recover(D).export(False))
        self.refuses("rule 7", Log().recover().add("note", {}, B).export(False))
        self.refuses("rule 8", Log().recover().recover(B, cause="restored").export(False))
        restored = self.log.recover(D, cause="restored").export(False, D)
        self.accepts("a key that no member enrolled", restored)
        self.refuses("rule 8", restored, "--key", A.hex)

    def test_09_fences(self):
        self.refuses_entry("rule 9", "intent", {}, fence=1)
        self.refuses_entry("rule 9", "record", {}, fence=1)
        self.log.add("intent", {}, fence=2).add("intent", {}, fence=3)
        with mock.patch.object(verifier, "MAX_OPEN_INTENTS", 1):
            self.refuses("entry 8: too many", self.log.export())

    def test_10_voter_changes(self):
        self.refuses("1 of 3.*rule 10", Log().change([A, D, E], [A, D, E]).export())
        self.refuses("1 of 3.*rule 10", Log().change([A, D, E], [A, B, C]).export())
        self.refuses("distinct", Log().propose([A, A]).export())
        self.refuses_entry("no proposal.*rule 10", "handover", {"checkpoint": self.log.note()})
        log = Log().propose([A, B]).add("note", {})
        self.refuses("end with.*rule 10", log.add("handover", {"checkpoint": log.note()}).export())
        self.log.log_key = D
        self.refuses("log key.*rule 10", self.log.propose([A]).export())

    def test_11_last_line(self):
        export = self.log.export(False)
        lines = io.StringIO(export).readlines()
        self.refuses("ends without.*rule 11", "".join(lines[:-1]))
        self.refuses("not match.*rule 11", "".join(lines[:-2] + lines[-1:]))
        self.refuses("follows.*rule 11", export + lines[-1])
        self.refuses("member.*rule 11", self.log.export(key=D))
        self.refuses("signature.*rule 11", "".join(lines[:-1]) + lines[-1].replace(A.hex, B.hex))
        self.refuses("rule 11", self.log.segment(5, 7, segment_key(0)))

    def test_12_notes(self):
        log = self.log
        self.refuses("1 of 3.*rule 12", log.export(log.note([A, A, D])))
        self.refuses("invalid signature", log.export(log.note() + C.cosign(f"{ORIGIN}/c", "")))
        self.refuses("handover.*rule 12", log.export(log.note(size=4)))
        self.accepts(
            "one signer vouches for the entries from index 6", log.export(log.note(size=6))
        )
        self.refuses("rule 12", log.export(log.note(size=6)), "--require-quorum")
        other = Log().add("note", {"other": 1}).note()
        self.refuses("not match.*rule 12", log.add("note", {}).export(other))
        self.refuses("not match.*rule 12", log.add("note", {}).export(other))
        self.refuses("no voter set.*rule 12", log.recover().export())

    def test_13_since(self):
        log = self.log.add("note", {"first": 1})
        for since in (log.note(), log.trust(), log.export(), log.export().split("\n")[-2] + "\n"):
            self.accepts("extends", Log().add("note", {"first": 1}).export(), since=since)
            self.refuses("differs.*rule 13", Log().add("note", {}).export(), since=since)
            self.refuses("ends before.*rule 13", Log().export(), since=since)

    def test_14_trust(self):
        trust = self.log.trust()
        self.refuses("recovery.*rule 14", Log().recover().restart().export(), trust=trust)
        self.refuses("origin.*rule 14", Log().restart().export(), trust=trust)
        trust = self.log.add("note", {"first": 1}).trust()
        self.refuses("pinned root.*rule 14", Log().add("note", {}).export(), trust=trust)
        self.refuses("pinned root.*rule 14", Log().add("note", {}).proof(), trust=trust)
        self.accepts("older than the trust file", Log().export(), trust=trust)
        export, self.log.voters = self.log.export(), [A, D, E]
        self.refuses("voters are not.*rule 14", export, trust=self.log.trust())
        self.refuses("1 of 3.*rule 14", Log().export(), trust=self.log.trust())

    def test_15_outside_witnesses(self):
        trust, note = self.log.trust(witness=True), self.log.note(witness=True)
        self.accepts("1 of 1 outside witnesses", self.log.export(note), trust=trust)
        self.refuses("rule 15", self.log.export(), trust=trust)
        self.refuses("rule 15", self.log.proof(), trust=trust)

    def test_16_key_starts_the_origin(self):
        self.refuses("rule 16", self.log.proof(), "--key", D.hex)
        self.log.origin = LATER
        export = self.log.change([D], [D]).export()
        self.refuses("rule 16", export, "--key", A.hex, "--require-quorum")

    def test_17_changes(self):
        trust = self.log.trust()
        self.refuses("rule 17", Log().change([D], [D]).proof(), trust=trust)
        self.refuses("another origin.*rule 17", Log().restart().proof())
        self.log.changes *= 2
        self.refuses("ascend.*rule 17", self.log.proof())
        log = Log().propose([A, B]).add("note", {})
        log.changes.append(log.proven(7, log.note()))
        self.refuses("end with.*rule 17", log.extract())
        log.changes[1] = log.proven(8, log.note())
        self.refuses("`voters` entry.*rule 17", log.extract())

    def test_18_shared_checkpoint(self):
        self.refuses("rule 18", self.log.proof(note=self.log.note([A])))
        self.log.changes = []
        self.refuses("rule 18", self.log.extract())

    def test_19_inclusion(self):
        self.refuses("ascend.*rule 19", self.log.extract([6, 6]))
        self.refuses("not 2", self.log.extract([5]).replace('"entries":1', '"entries":2'))
        self.log.add("note", {"incident": "inc"})
        self.log.lines[7] = Log().add("note", {"incident": "inc", "forged": 1}).lines[7]
        self.refuses("not included.*rule 19", self.log.extract([7]))
        self.refuses("not included.*rule 19", self.log.proof([7]))

    def test_20_proof_of_an_incident(self):
        self.refuses("no entries.*rule 20", self.log.proof([]))
        self.refuses("signer.*rule 20", self.log.proof(enrolments=[1]))
        self.refuses("incident.*rule 20", self.log.proof(incident="other"))
        self.refuses("incident.*rule 20", self.log.proof([6]))
        self.accepts("Verified 1 entry", self.log.proof([6], incident=None))
        self.log.add("approval", {"incident": "inc", "approval": "x"})
        self.log.add("approval", {"approval": "x"}).add("record", {})
        self.log.add("note", {"incident_id": "inc"})
        self.accepts("Verified", self.log.proof([7, 8]))
        self.refuses("entry 9.*rule 20", self.log.proof([7, 9]))
        self.refuses("entry 10.*rule 20", self.log.proof([7, 10]))


class Archives(Case):
    def setUp(self):
        super().setUp()
        self.first = self.write(segment_key(0), self.log.segment(0, 3, note=False))
        self.last = self.write(segment_key(3), self.log.segment(3, 7, segment_key(0)))
        self.write(f"checkpoints/hale-c-1/{7:020}.txt", self.log.note())

    def test_directory_and_concatenation_verify(self):
        for data in (self.directory, self.first.read_bytes() + self.last.read_bytes()):
            self.accepts("Verified 7 entries", data, trust=self.log.trust())
        self.accepts("No checkpoint covers", self.first)

    def test_missing_segments_are_detected(self):
        data = self.last.read_bytes()
        self.last.unlink()
        self.refuses("rule 13", self.directory)
        self.last.write_bytes(data)
        self.first.unlink()
        self.refuses("missing", self.directory, "--origin", ORIGIN)

    def test_later_folder_continues_the_earlier_one(self):
        self.write(segment_key(7), Log().add("note", {}).segment(7, 8, segment_key(3)))
        self.write(
            segment_key(7, LATER), self.log.recover().restart().segment(7, 10, segment_key(3))
        )
        self.accepts("Verified 10 entries.*Not verified.*hale-c-1", self.directory)
        self.accepts("Verified 8.*Not verified.*hale-c-2", self.directory, "--origin", ORIGIN)

    def test_independent_folders_need_a_choice(self):
        self.write(segment_key(0, LATER), self.log.restart().segment(0, 9))
        self.refuses("hale-c-1, hale-c-2", self.directory)
        self.accepts("Verified 9 entries", self.directory, "--origin", LATER)

    def test_previous_cannot_loop_or_leave_the_archive(self):
        for previous in (segment_key(3), segment_key(0, ".."), "other"):
            self.write(segment_key(3), self.log.segment(3, 7, previous))
            self.refuses("`previous`", self.directory)


class BadInput(Case):
    def test_errors_name_the_cause(self):
        export = self.log.export()
        header = export[: export.index("\n") + 1]
        for cause, data in [
            ("empty", ""),
            ("CRLF", export.replace("\n", "\r\n")),
            ("byte order mark", export.encode("utf-8-sig")),
            ("UTF-16", export.encode("utf-16")),
            ("UTF-16", export.encode("utf-16-be")),
            ("line 8: .*not valid UTF-8", export.encode().replace("é".encode(), b"\xff")),
            ("truncated", export[:-1]),
            ("longer than", header + "x" * verifier.MAX_LINE + "\n"),
            ("nested", header + "[" * 200_000 + "\n"),
            ("nested", "[" * 200_000),
            ("not allowed", export.replace('"index":1,', '"index": 1,')),
            ("not allowed", export.replace('"index":1,', '"index":1,"index":1,')),
            ("not allowed", export.replace("é", "\\ud800")),
            ("surrogate", self.log.proof().replace("\\u00e9", "\\ud800")),
            ("`version`", export.replace('"version":1', '"version":true')),
            ("`index`", export.replace('"index":1,', '"index":1.0,')),
        ]:
            with self.subTest(cause):
                self.refuses(cause, data)
        self.refuses("cannot read", self.directory / "absent")

    def test_every_member_of_the_wrong_type_is_refused(self):
        def mutations(value):
            yield from (True, 1.5, {"": []}, [[]])
            if isinstance(value, dict):
                yield from ({**value, k: new} for k in value for new in mutations(value[k]))
            elif isinstance(value, list) and value:
                yield from ([new, *value[1:]] for new in mutations(value[0]))

        log = self.log
        proof = jsonl([json.loads(log.proof())])
        for text in (log.export(log.note(size=6)), log.extract(), log.segment(0, 7), proof):
            lines = [json.loads(line) for line in text.split("\n")[:-1]]
            for index in {0, len(lines) // 2, len(lines) - 1}:
                for new in mutations(lines[index]):
                    self.refuses("failed", jsonl([*lines[:index], new, *lines[index + 1 :]]))

    def test_trust_file_with_another_policy_is_refused(self):
        trust = self.log.trust()
        for old, new in [
            ("# checkpoint", "#"),
            ("voters 2", "voters 1"),
            ("c b a", "c a a"),
            ("c b a", "c b x"),
            ("quorum voters", "quorum none"),
            ("quorum voters", "group other any a\nquorum voters"),
            ("/a+", "/d+"),
        ]:
            self.refuses("file .*trust: ", self.log.export(), trust=trust.replace(old, new))

    def test_invalid_arguments_exit_with_2(self):
        for arguments in (["--key", "00" * 32], ["--key", "x"], ["--max-age", "5"], ["--other"]):
            with self.assertRaises(SystemExit) as raised:
                self.verify("", *arguments)
            self.assertEqual(raised.exception.code, 2)


if __name__ == "__main__":
    unittest.main()
