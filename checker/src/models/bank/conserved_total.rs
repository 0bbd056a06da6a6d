//! The `bank` check: all reads must agree on the accounts and their total balance (as in Jepsen's bank test).
//!
//! ```text
//! read -> {1: 5, 2: 5}   transfer 2 from 1 to 2   read -> {1: 3, 2: 5}       illegal: the total is 8, not 10
//! ```
//!
//! The check emits linearizability certificates for a stateless specification that validates each read in isolation.

use std::borrow::Cow;

use super::{Bank, BankAction, BankOperation, BankRet, NO_BALANCE, is_legal};
use crate::certificate::{Certificate, Proof, Reduction};
use crate::check::Check;
use crate::history::{Completion, History, OpId};
use crate::models::decided_outcome;
use crate::models::refutation::Explanation;
use crate::phrases::by;
use crate::sort::SharedSort;
use crate::spec::{Pruning, Spec};
use crate::value::Value;
use crate::verdict::{Bounds, CheckKind, CheckOutcome, PartitionOutcome, Violation, ViolationKind};
use crate::verify::{NotProven, verify_all};

/// The `bank` check: every read must show the same accounts, the same total and no negative balance. If the total is
/// not given, it is taken from the first read to return.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConservedTotal;

const NAME: &str = CheckKind::Bank.name();

impl Check<Bank> for ConservedTotal {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed(NAME)
    }

    fn check(
        &self,
        bank: &Bank,
        history: &History<BankAction, BankRet>,
        bounds: &Bounds<'_>,
    ) -> CheckOutcome {
        let reads = balance_reads(history);
        let violations = violations(bank, &reads);
        let certificate = bounds.certificates.then(|| certificate(history, &violations));
        let vacuous = reads.is_empty().then_some("no read completed: nothing to check");
        let mut outcome = decided_outcome(NAME, violations, Vec::new(), vacuous);
        if !history.is_empty() {
            let (key, operations, verdict) = (String::new(), history.len(), outcome.verdict);
            outcome.partitions.push(PartitionOutcome { key, operations, verdict, certificate });
        }
        outcome
    }
}

impl ConservedTotal {
    /// Verifies that the certificate in a `bank` check outcome proves its verdict.
    ///
    /// # Errors
    /// Returns [`NotProven`] if the certificate does not prove the verdict.
    pub fn verify(
        bank: &Bank,
        history: &History<BankAction, BankRet>,
        outcome: &CheckOutcome,
        bounds: &Bounds<'_>,
    ) -> Result<(), NotProven> {
        let first = balance_reads(history).first().map(|read| {
            let accounts = read.accounts().cloned().collect();
            (accounts, bank.total.map_or_else(|| total(read.balances), i128::from))
        });
        let spec = ExpectedBalances { first, allows_negative: bank.allows_negative };
        verify_all(&spec, history, outcome, bounds)
    }
}

/// Builds the certificate: an illegal read, or an arbitrary operation order if all reads are legal.
fn certificate(history: &History<BankAction, BankRet>, violations: &[Violation]) -> Certificate {
    let proof = match violations.first() {
        Some(violation) => {
            Proof::Reductions(vec![Reduction::ReadOnly { kept: violation.operations.clone() }])
        }
        None => {
            let happened = history.iter().filter(|(_, operation)| operation.completion != Completion::Fail);
            Proof::Order(happened.map(|(id, _)| id).collect())
        }
    };
    Certificate { partition: String::new(), proof }
}

/// The specification used to verify [`ConservedTotal`] certificates. It accepts every transfer.
struct ExpectedBalances {
    /// The accounts and the total that every read must show; `None` if no read returned.
    first: Option<(Vec<Value>, i128)>,
    allows_negative: bool,
}

impl Spec for ExpectedBalances {
    type Op = BankAction;
    type Ret = BankRet;
    type State = ();

    fn init(&self) {}

    fn step(&self, (): &(), _: &BankAction, ret: Option<&BankRet>) -> Option<()> {
        let (Some(BankRet::Balances(balances)), Some((accounts, expected))) = (ret, &self.first) else {
            return Some(());
        };
        let is_same = balances.iter().map(|(account, _)| account).eq(accounts);
        let is_legal = balances.iter().all(|(_, balance)| is_legal(*balance, self.allows_negative));
        (is_same && total(balances) == *expected && is_legal).then_some(())
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }
}

impl Pruning<Self> for ExpectedBalances {
    fn is_read_only(&self, _: &BankAction, _: Option<&BankRet>) -> bool {
        true
    }
}

fn total(balances: &[(Value, i64)]) -> i128 {
    balances.iter().map(|(_, balance)| i128::from(*balance)).sum()
}

/// A completed read of all balances.
struct BalanceRead<'h> {
    id: OpId,
    operation: &'h BankOperation,
    balances: &'h [(Value, i64)],
}

impl<'h> BalanceRead<'h> {
    fn accounts(&self) -> impl Iterator<Item = &'h Value> {
        self.balances.iter().map(|(account, _)| account)
    }
}

/// Returns the completed balance reads, sorted by return time.
fn balance_reads(history: &History<BankAction, BankRet>) -> Vec<BalanceRead<'_>> {
    let read = |(id, operation): (OpId, _)| match BankOperation::ret(operation) {
        Some(BankRet::Balances(balances)) => Some(BalanceRead { id, operation, balances }),
        None | Some(BankRet::Done) => None,
    };
    let mut reads: Vec<BalanceRead<'_>> = history.iter().filter_map(read).collect();
    reads.sort_shared_by_key(|read| (read.operation.returned, read.id));
    reads
}

/// Returns the violations found in balance reads. Each kind is reported once, for the first offending read.
fn violations(bank: &Bank, reads: &[BalanceRead<'_>]) -> Vec<Violation> {
    let Some(first) = reads.first() else { return Vec::new() };
    let words = |read: &BalanceRead<'_>| by(bank, read.operation);
    let mut found = Vec::new();
    let mut add = |kind, message, steps, wrong: OpId, witness| {
        found.push(Explanation::from_steps(kind, message, steps).violation(NAME, None, Some(wrong), witness));
    };
    let vanished =
        reads.iter().find_map(|read| Some((read, read.balances.iter().find(|it| it.1 == NO_BALANCE)?)));
    if let Some((wrong, (account, _))) = vanished {
        let message = format!("{} shows no balance for account {account}", words(wrong));
        add(ViolationKind::NilBalance, message, Vec::new(), wrong.id, vec![wrong.id]);
        return found;
    }
    if let Some(other) = reads.iter().find(|read| !read.accounts().eq(first.accounts())) {
        let message = format!("{} and {} show different accounts", words(first), words(other));
        let steps =
            vec!["accounts are never opened or closed, so all reads must show the same accounts".to_owned()];
        add(ViolationKind::WrongAccounts, message, steps, other.id, vec![first.id, other.id]);
    }
    let expected = bank.total.map_or_else(|| total(first.balances), i128::from);
    if let Some(wrong) = reads.iter().find(|read| total(read.balances) != expected) {
        let total = total(wrong.balances);
        let message = format!("{} shows a total of {total}, expected {expected}", words(wrong));
        let mut steps =
            vec!["transfers preserve the total, so all reads must show the same total".to_owned()];
        let mut witness = vec![wrong.id];
        if bank.total.is_none() {
            steps.push(format!("{} shows a total of {expected}", words(first)));
            witness.push(first.id);
        } else {
            steps.push(format!("the initial total was {expected}"));
        }
        steps.push(message.clone());
        add(ViolationKind::WrongTotal, message, steps, wrong.id, witness);
    }
    let negative = reads.iter().find_map(|read| {
        let (account, balance) = read.balances.iter().find(|(_, balance)| *balance < 0)?;
        Some((read, account, balance))
    });
    if let Some((wrong, account, balance)) = negative
        && !bank.allows_negative
    {
        let message = format!("{} shows {balance} on account {account}", words(wrong));
        let steps = vec![message.clone(), "no transfer may take more than an account holds".to_owned()];
        add(ViolationKind::NegativeBalance, message, steps, wrong.id, vec![wrong.id]);
    }
    found
}
