//! Forges certificates by modifying genuine ones or claiming the opposite verdict. The verifier must reject every false
//! claim.

use squall_checker::certificate::{Certificate, Proof, Reduction, Refutation};
use squall_checker::{
    Bounds, CheckOutcome, Completion, History, OpId, Pruning, Spec, Value, Verdict, verify, verify_all,
};

use super::random::Random;

/// Counts how many certificates were forged and how many were rejected.
#[derive(Debug, Default)]
pub(crate) struct Forged {
    pub(crate) tried: u64,
    pub(crate) rejected: u64,
    /// The refutations of earlier histories, from which those of legal histories are forged.
    refutations: Vec<Refutation>,
}

impl Forged {
    /// Forges certificates for a history with a single key. `legal` is its true verdict.
    pub(crate) fn forge<S: Spec>(
        &mut self,
        spec: &S,
        history: &History<S::Op, S::Ret>,
        (outcome, legal): (&CheckOutcome, bool),
        random: &mut Random,
    ) {
        let [partition] = outcome.partitions.as_slice() else { return };
        let Some(certificate) = partition.certificate.as_ref() else { return };
        let ids: Vec<OpId> = history.iter().map(|(id, _)| id).collect();
        for _ in 0..4 {
            let mut order = match &certificate.proof {
                Proof::Order(order) => order.clone(),
                Proof::Reductions(_) | Proof::Anomaly(_) | Proof::Refutation(_) => shuffled(&ids, random),
            };
            perturb(&mut order, &ids, random);
            let is_true = is_legal(spec, history, &order);
            assert!(legal || !is_true);
            self.expect(spec, history, certificate, Proof::Order(order), is_true);
            let mut reductions = match &certificate.proof {
                Proof::Order(_) => mild_reductions(spec, history, random),
                Proof::Reductions(reductions) => reductions.clone(),
                Proof::Anomaly(_) | Proof::Refutation(_) => Vec::new(),
            };
            perturb_reductions(&mut reductions, &ids, random);
            let proof = Proof::Reductions(reductions);
            if legal {
                self.expect(spec, history, certificate, proof, false);
            }
        }
        if let Proof::Refutation(refutation) = &certificate.proof {
            self.refutations.push(refutation.clone());
        }
        for _ in 0..if legal { self.refutations.len().min(16) } else { 0 } {
            let mut refutation = self.refutations[random.pick(self.refutations.len())].clone();
            renumber(&mut refutation.pattern, ids.len(), random);
            self.expect(spec, history, certificate, Proof::Refutation(refutation), false);
        }
        let mut lie = outcome.clone();
        lie.partitions[0].verdict =
            if outcome.partitions[0].verdict == Verdict::Invalid { Verdict::Valid } else { Verdict::Invalid };
        assert!(
            verify_all(spec, history, &lie, &Bounds::default()).is_err(),
            "the certificate proves another verdict"
        );
        lie.partitions.clear();
        assert!(verify_all(spec, history, &lie, &Bounds::default()).is_err(), "the outcome has no verdict");
    }

    fn expect<S: Spec>(
        &mut self,
        spec: &S,
        history: &History<S::Op, S::Ret>,
        honest: &Certificate,
        proof: Proof,
        is_true: bool,
    ) {
        let certificate = Certificate { proof, ..honest.clone() };
        let answer = verify(spec, history, &certificate, &Bounds::default());
        assert_eq!(answer.is_ok(), is_true, "{certificate:?}: {answer:?} of {history:#?}");
        self.tried += 1;
        self.rejected += u64::from(!is_true);
    }
}

/// Replaces some of the operations that a refutation names, now and then with one that does not exist.
fn renumber(pattern: &mut serde_json::Value, count: usize, random: &mut Random) {
    match pattern {
        serde_json::Value::Number(_) if random.one_in(32) => *pattern = u32::MAX.into(),
        serde_json::Value::Number(_) if random.one_in(2) => *pattern = random.pick(count + 1).into(),
        serde_json::Value::Bool(flag) => *flag ^= random.one_in(4),
        serde_json::Value::Array(items) => items.iter_mut().for_each(|item| renumber(item, count, random)),
        serde_json::Value::Object(fields) => {
            fields.values_mut().for_each(|field| renumber(field, count, random))
        }
        _ => {}
    }
}

fn shuffled(ids: &[OpId], random: &mut Random) -> Vec<OpId> {
    let mut order = ids.to_vec();
    for at in (1..order.len()).rev() {
        order.swap(at, random.pick(at + 1));
    }
    order
}

/// Mutates an order by swapping, removing, duplicating, replacing or adding an operation.
fn perturb(order: &mut Vec<OpId>, ids: &[OpId], random: &mut Random) {
    let any = ids[random.pick(ids.len())];
    let at = random.pick(order.len() + 1);
    if order.is_empty() || at == order.len() {
        order.push(any);
        return;
    }
    let other = random.pick(order.len());
    match random.below(6) {
        0 | 1 => order.swap(at, other),
        2 => drop(order.remove(at)),
        3 => order.insert(at, order[other]),
        4 => order[at] = if random.one_in(4) { OpId(any.0 + 100) } else { any },
        _ => order.insert(at, any),
    }
}

/// Returns reductions that keep many operations.
fn mild_reductions<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    random: &mut Random,
) -> Vec<Reduction> {
    let owned: Vec<_> = history.iter().map(|(id, operation)| (id, operation.clone())).collect();
    let ids: Vec<OpId> = history.iter().map(|(id, _)| id).collect();
    let mut some = || ids.iter().copied().filter(|_| !random.one_in(3)).collect();
    let mut all = vec![
        Reduction::ReadOnly { kept: some() },
        Reduction::Blind { kept: some() },
        Reduction::Overwritten,
        Reduction::Unseen { kept: some() },
    ];
    let units = spec.pruning().units(&owned, &ids);
    if !units.is_empty() {
        all.push(Reduction::Only { units });
    }
    all
}

/// Mutates the order of the reductions and the operations that they keep.
fn perturb_reductions(reductions: &mut Vec<Reduction>, ids: &[OpId], random: &mut Random) {
    for _ in 0..1 + random.below(3) {
        if reductions.is_empty() || random.one_in(8) {
            reductions.push(Reduction::Until { stamp: random.below(30) });
        }
        let (at, other) = (random.pick(reductions.len()), random.pick(reductions.len()));
        match random.below(8) {
            0 => reductions.swap(at, other),
            1 => drop(reductions.remove(at)),
            2 => reductions.insert(other, reductions[at].clone()),
            _ => match &mut reductions[at] {
                Reduction::Until { stamp } => *stamp = random.below(30),
                Reduction::ReadOnly { kept }
                | Reduction::Blind { kept }
                | Reduction::Unseen { kept }
                | Reduction::Transactions { kept } => {
                    if !kept.is_empty() && random.one_in(2) {
                        kept.remove(random.pick(kept.len()));
                    } else {
                        kept.push(ids[random.pick(ids.len())]);
                        kept.sort_unstable();
                    }
                }
                Reduction::Overwritten => {}
                Reduction::Only { units } => {
                    if !units.is_empty() && !random.one_in(4) {
                        units.remove(random.pick(units.len()));
                    } else {
                        units.push(Value::Int(i64::try_from(random.below(4)).unwrap()));
                    }
                }
            },
        }
    }
}

/// Returns true if an order is a linearization.
fn is_legal<S: Spec>(spec: &S, history: &History<S::Op, S::Ret>, order: &[OpId]) -> bool {
    let mut state = spec.init();
    for (position, id) in order.iter().enumerate() {
        let Some(operation) = history.operations().get(id.index()) else { return false };
        let before = &order[..position];
        let is_misplaced = before.iter().any(|other| other == id || operation.precedes(history.get(*other)));
        if is_misplaced || operation.completion == Completion::Fail {
            return false;
        }
        let Some(next) = spec.step(&state, &operation.op, operation.ret()) else { return false };
        state = next;
    }
    history.iter().all(|(id, operation)| operation.ret().is_none() || order.contains(&id))
}
