#!/usr/bin/env python3
"""fit.py OUT [--cross CROSS.jsonl] [--calibrate SIGNALS=INCIDENTS] SIGNALS=INCIDENTS…

Fits what the decision knows by heart, for each of its two stages: the coefficients of the search and
of its calibration (OUT/coefficients.json; OUT/glance.json for what is seen without the network), and
the learned relation of troubles and playbooks (OUT/relation.bin, OUT/glance.bin). Beside the network's
vector a trouble has a component for each frequent term (OUT/terms.txt, OUT/terms.bin).

INCIDENTS has a labelled incident a line, as incidents.jsonl beside this file: `accept` names the
playbooks that are right, the best first, `route` is `human` where none is. SIGNALS is what `examples/signals.rs` wrote
of it for a catalogue. The search never sees those of `--calibrate`: the calibration counts them
twice as much as all others together, and the table of how reliable it is tells of them alone.
--cross writes what was decided of each incident by numbers that never saw it: those of three-fold
cross-validation, and for `--calibrate` the final ones of the search; a file for each stage.

The search is a conditional logit (McFadden 1974) over the features of all candidates and over the
bilinear form t'Wp of the vectors of trouble and playbook, with ridges; the calibration is Platt's
(1999) over several signs. Needs numpy. Sums of floats differ between machines in their last digits,
and so may the files.
"""

import collections
import json
import sys

import numpy as np

# Which way a feature may count: what speaks for a candidate is not turned against it by accidents of
# the examples. What is not named is free.
FOR = ("dense", "dense_sentence", "lexical", "name", "service", "product", "metric")
AGAINST = ("service_other", "product_conflict", "metric_other", "not_when", "direction_conflict")
SIGNS = ("log_odds", "margin_playbook", "margin_person", "harmless_fall", "danger")
SIGNS_FOR = ("log_odds", "margin_playbook", "margin_person")
# What the two stages know of a text, and what only the network tells.
VECTORS = {"glance": "glance", "embedding": "vector"}
FILES = {"glance": ("glance.json", "glance.bin"), "embedding": ("coefficients.json", "relation.bin")}
OF_THE_NETWORK = ("dense", "dense_sentence")
# Ridges, chosen on a coarse grid by the incidents to calibrate on.
RIDGE, RIDGE_CALIBRATION = 2e-3, 0.5
RIDGE_RELATION = {"glance": 3e-6, "embedding": 5e-7}
# A step sees each trouble with so many of its terms left out (Srivastava et al. 2014), and its vector with
# Gaussian noise of this deviation: others put the same trouble in other words.
DROPOUT, NOISE = 0.5, 0.06
# What another right playbook is worth beside the one that a label names first. Where two would do, one of them is
# to lead, or the search would seem to be in doubt.
SECOND_BEST = 0.3
# How many terms are learned, the most frequent ones.
TERMS = 3000
STEPS, FOLDS, NEIGHBOURS = 500, 3, 10
# How many incidents of each catalogue a step looks at.
BATCH = 700
# What the incidents to calibrate on count, all together, beside all others.
CALIBRATE_WEIGHT = 2
BANDS = (0.0, 0.1, 0.3, 0.5, 0.7, 0.8, 0.9, 0.95, 1.01)


class Set:
    """Labelled incidents as one catalogue's search sees them."""

    def __init__(self, argument, stage):
        signals, incidents = argument.split("=")
        labels = {}
        for line in open(incidents, encoding="utf-8"):
            label = json.loads(line)
            labels[label["query_id"]] = label
        with open(signals, encoding="utf-8") as lines:
            head = json.loads(next(lines))
            rows = [json.loads(line) for line in lines]
        entries = head["entries"]
        self.names = head["features"]
        self.entries = [e["name"] for e in entries]
        # What other catalogues mend and this one does not says nothing of it.
        rows = [r for r in rows if labels[r["query_id"]]["route"] == "human"
                or not set(labels[r["query_id"]]["accept"]).isdisjoint(self.entries)]
        self.is_person = np.array([e["is_person"] for e in entries])
        hands_over = np.array([e["is_person"] or not e["runs"] for e in entries])
        self.ids = [r["query_id"] for r in rows]
        self.playbooks = np.array([e["vector"] for e in entries], np.float32)
        self.troubles = np.array([r[VECTORS[stage]] for r in rows], np.float32)
        self.stage = stage
        self.terms = [set(r["terms"]) for r in rows]
        self.features = np.array([r["features"] for r in rows], np.float32)
        if stage == "glance":
            self.features[:, :, [self.names.index(n) for n in OF_THE_NETWORK]] = 0
        self.harmless = np.array([r["harmless_fall"] for r in rows], np.float32)
        self.danger = np.array([r["danger"] for r in rows], np.float32)
        self.is_auto = np.array([labels[i]["route"] == "auto" for i in self.ids])
        self.right = np.array(
            [hands_over if labels[i]["route"] == "human" else np.isin(self.entries, labels[i]["accept"])
             for i in self.ids])
        self.worth = self.right.astype(np.float32)
        places = {name: place for place, name in enumerate(self.entries)}
        for worth, i in zip(self.worth, self.ids):
            best = places.get(next(iter(labels[i]["accept"]), None))
            if best is not None:
                worth *= SECOND_BEST
                worth[best] = 1

    def know(self, terms):
        """Gives each trouble a component for each of these terms, as `Terms::add_to` weighs them."""
        places = {term: place for place, term in enumerate(terms)}
        told = np.zeros((len(self.ids), len(terms)), np.float32)
        for row, own in zip(told, self.terms):
            known = [places[term] for term in own if term in places]
            row[known] = max(len(known), 1) ** -0.5
        self.troubles = np.c_[self.troubles, told]

    def scores(self, weights, relation):
        rows, entries, features = self.features.shape
        plain = (self.features.reshape(-1, features) @ weights).reshape(rows, entries)
        return plain + (self.troubles @ relation) @ self.playbooks.T

    def signs(self, scores):
        """What the calibration sees, whether the first playbook is right, and which it is."""
        shares = softmax(scores)
        playbooks = np.where(self.is_person, 0, shares)
        first = playbooks.argmax(1)
        ordered = np.sort(playbooks, 1)

        def clamp(p):
            return np.clip(p, 1e-6, 1 - 1e-6)

        p, second = clamp(ordered[:, -1]), clamp(ordered[:, -2])
        person = clamp(np.where(self.is_person, shares, 0).sum(1))
        signs = [np.log(p / (1 - p)), np.minimum(np.log(p / second), 6),
                 np.clip(np.log(p / person), -6, 6), self.harmless, self.danger]
        is_right = self.right[np.arange(len(first)), first] & self.is_auto
        return np.stack(signs, 1), is_right, first


def softmax(scores):
    powers = np.exp(scores - scores.max(1, keepdims=True))
    return powers / powers.sum(1, keepdims=True)


def adam(values, gradient, steps, rate, bound):
    """Adam (Kingma and Ba 2015); `bound` keeps the first of the values within its signs."""
    means = [np.zeros_like(v) for v in values]
    squares = [np.zeros_like(v) for v in values]
    for step in range(1, steps + 1):
        step_rate = rate / (1 + 4 * step / steps)
        for k, g in enumerate(gradient(values)):
            means[k] = 0.9 * means[k] + 0.1 * g
            squares[k] = 0.999 * squares[k] + 0.001 * g * g
            mean = means[k] / (1 - 0.9**step)
            square = squares[k] / (1 - 0.999**step)
            values[k] = values[k] - step_rate * mean / (np.sqrt(square) + 1e-9)
        values[0] = bound(values[0])
    return values


def bounded(names, positive, negative):
    low = np.array([0 if n in positive else -np.inf for n in names], np.float32)
    high = np.array([0 if n in negative else np.inf for n in names], np.float32)
    return lambda values: np.clip(values, low, high)


def blur(troubles, size, chance):
    """Changes troubles, whose first `size` components are a vector and the others terms, at random."""
    vectors, terms = troubles[:, :size], troubles[:, size:]
    vectors += NOISE * chance.standard_normal(vectors.shape, np.float32)
    told = terms.nonzero()
    terms[told] *= (chance.random(len(told[0])) >= DROPOUT) / (1 - DROPOUT)


def fit_search(sets, learns):
    """Weights and relation that make the right entries likeliest; `learns` has a mask for each set."""
    chance = np.random.default_rng(1)
    rows = [np.flatnonzero(m) for m in learns]
    count = sum(min(len(r), BATCH) for r in rows)
    names = sets[0].names
    bound = bounded(names, FOR, AGAINST)

    def gradient(values):
        weights, relation = values
        by_weight, by_relation = RIDGE * weights, RIDGE_RELATION[sets[0].stage] * relation
        for s, own in zip(sets, rows):
            drawn = chance.choice(own, min(len(own), BATCH), False)
            features, troubles, worth = s.features[drawn], s.troubles[drawn], s.worth[drawn]
            blur(troubles, s.playbooks.shape[1], chance)
            incidents, entries, width = features.shape
            flat = features.reshape(-1, width)
            scores = (flat @ weights).reshape(incidents, entries)
            shares = softmax(scores + (troubles @ relation) @ s.playbooks.T)
            wanted = shares * worth
            wanted /= np.maximum(wanted.sum(1, keepdims=True), 1e-30)
            pull = (shares - wanted) / count
            by_weight = by_weight + pull.ravel() @ flat
            by_relation = by_relation + troubles.T @ (pull @ s.playbooks)
        return by_weight, by_relation

    shape = sets[0].troubles.shape[1], sets[0].playbooks.shape[1]
    start = [np.zeros(len(names), np.float32), np.zeros(shape, np.float32)]
    return adam(start, gradient, STEPS, 0.05, bound)


def fit_calibration(signs, is_right, weight):
    rows = np.c_[signs, np.ones(len(signs))]
    yes, no = (weight * is_right).sum(), (weight * ~is_right).sum()
    target = np.where(is_right, (yes + 1) / (yes + 2), 1 / (no + 2))
    ridge = RIDGE_CALIBRATION * np.append(np.ones(signs.shape[1]), 0) / weight.sum()

    def gradient(values):
        error = 1 / (1 + np.exp(-(rows @ values[0]))) - target
        return [rows.T @ (weight * error) / weight.sum() + ridge * values[0]]

    negative = [n for n in SIGNS if n not in SIGNS_FOR]
    bound = bounded([*SIGNS, "intercept"], SIGNS_FOR, negative)
    return adam([np.zeros(rows.shape[1])], gradient, 1500, 0.1, bound)[0]


def calibrated(signs, calibration):
    """As `Coefficients::calibrate`, with its caution for words alone."""
    z = np.c_[signs, np.ones(len(signs))] @ calibration
    doubt = np.clip((z - 2.0) / (3.7 - 2.0), 0, 1) - np.clip((z - 3.7) / 0.5, 0, 1)
    return 1 / (1 + np.exp(-(z - (3.7 - 2.197) * doubt)))


def main():
    args = sys.argv[1:]
    if len(args) < 2:
        sys.exit(__doc__)

    def option(name):
        if name not in args:
            return None
        at = args.index(name)
        value = args[at + 1]
        del args[at:at + 2]
        return value

    cross, calibrate = option("--cross"), option("--calibrate")
    for stage in VECTORS:
        sets = [Set(a, stage) for a in args[1:]]
        held = [Set(calibrate, stage)] if calibrate else []
        if stage == "embedding":
            terms = frequent(sets)
            for s in sets + held:
                s.know(terms)
            with open(f"{args[0]}/terms.txt", "w", encoding="utf-8") as f:
                f.writelines(f"{term}\n" for term in terms)
        fit_stage(stage, args[0], sets, held, cross and f"{cross}.{stage}")


def frequent(sets):
    counts = collections.Counter(term for s in sets for own in s.terms for term in own)
    return sorted(sorted(counts, key=lambda term: (-counts[term], term))[:TERMS])


def fit_stage(stage, out, sets, held, cross):
    # An incident that several catalogues see is in the same fold in all, and so are most of its
    # neighbours, which may say the same in other words.
    folds = {i: n // NEIGHBOURS % FOLDS for n, i in enumerate(dict.fromkeys(i for s in sets for i in s.ids))}
    crossed = [np.zeros(s.features.shape[:2], np.float32) for s in sets]
    for fold in range(FOLDS):
        learns = [np.array([folds[i] != fold for i in s.ids]) for s in sets]
        fitted = fit_search(sets, learns)
        for s, m, scores in zip(sets, learns, crossed):
            scores[~m] = s.scores(*fitted)[~m]
    weights, relation = fit_search(sets, [np.ones(len(s.ids), bool) for s in sets])
    # Rounded as they are stored.
    scales = np.maximum(np.abs(relation).max(1), 1e-9).astype(np.float32) / np.float32(127)
    rounded = np.round(relation / scales[:, None]).astype(np.int8)
    relation = rounded * scales[:, None]
    told = [s.signs(scores) for s, scores in zip(sets, crossed)]
    told += [s.signs(s.scores(weights, relation)) for s in held]
    weight = [np.ones(len(t[1])) for t in told]
    if held:
        others = sum(len(w) for w in weight[:-1])
        weight[-1] *= CALIBRATE_WEIGHT * others / len(weight[-1])
    signs, is_right = np.concatenate([t[0] for t in told]), np.concatenate([t[1] for t in told])
    calibration = fit_calibration(signs, is_right, np.concatenate(weight))
    confidence = calibrated(signs, calibration)
    judged = slice(-len(held[0].ids), None) if held else slice(None)
    named = dict(zip(sets[0].names, weights.tolist())) | {"learned": 1.0}
    reliability = []
    for low, high in zip(BANDS, BANDS[1:]):
        band = (confidence[judged] >= low) & (confidence[judged] < high)
        count = max(band.sum(), 1)
        reliability.append({
            "from": low, "count": int(band.sum()),
            "confidence": round(float(confidence[judged][band].sum() / count), 3),
            "right": round(float(is_right[judged][band].sum() / count), 3)})
    file = {
        "version": "5",
        "weights": {n: round(w, 4) for n, w in sorted(named.items())},
        "calibration": {n: round(float(w), 4) for n, w in zip([*SIGNS, "intercept"], calibration)},
        "reliability": reliability,
    }
    coefficients, bilinear = (f"{out}/{name}" for name in FILES[stage])
    with open(coefficients, "w", encoding="utf-8") as f:
        f.write(json.dumps(file, indent=2) + "\n")
    size = relation.shape[1]
    for name, rows in ((bilinear, slice(size)), (f"{out}/terms.bin", slice(size, None))):
        if len(scales[rows]):
            with open(name, "wb") as f:
                f.write(scales[rows].astype("<f4").tobytes() + rounded[rows].tobytes())
    if cross:
        with open(cross, "w", encoding="utf-8") as f:
            at = 0
            for s, (_, _, first) in zip(sets + held, told):
                for i, playbook in enumerate(first):
                    ranked = [[s.entries[playbook], round(float(confidence[at + i]), 4)]]
                    f.write(json.dumps({"query_id": s.ids[i], "ranked": ranked}) + "\n")
                at += len(s.ids)
    print(stage, json.dumps(file, indent=2), flush=True)


if __name__ == "__main__":
    main()
