//! The `bank` workload: transfers between a few accounts, and atomic reads of all balances.
//!
//! Every read must show the same total and no negative balance. The history must also be linearizable, because a bank
//! that serves stale snapshots still preserves the total. A transfer that exceeds the balance is rejected, and
//! rejections are not checked.

use serde::{Deserialize, Serialize};
use serde_json::json;
use squall_checker::models::{Bank, BankAction, BankRet, ConservedTotal};
use squall_checker::{Check, Value};

use crate::decide::Decide;
use crate::script::{Keys, generate_scripts, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The maximum transfer amount.
const AMOUNT_MAX: u32 = 40;

/// The `bank` workload: clients transfer money between accounts and read all balances, whose total must not change.
#[derive(Clone, Debug)]
pub struct BankWorkload {
    accounts: Keys,
    opening_balance: i64,
}

/// Creates the `bank` workload with `accounts` accounts, each starting at `opening_balance`.
///
/// # Panics
///
/// If `accounts` is 0.
pub fn bank(accounts: u32, opening_balance: i64) -> BankWorkload {
    BankWorkload { accounts: Keys::new(accounts), opening_balance }
}

/// A script step in the `bank` workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "lowercase", deny_unknown_fields)]
pub enum BankStep {
    /// Moves an amount between two accounts.
    Transfer {
        /// The account to debit.
        slot: u32,
        /// The account to credit.
        other: u32,
        /// The amount to move.
        amount: u32,
    },
    /// Reads the balances of all accounts.
    Read,
}

impl BankWorkload {
    fn transfer(from: u32, to: u32, amount: u32) -> BankAction {
        let account = |slot: u32| Value::Int(slot.into());
        BankAction::Transfer { from: account(from), to: account(to), amount: amount.into() }
    }
}

impl Workload for BankWorkload {
    type Spec = Bank;
    type Step = BankStep;
    type Memory = ();

    fn name(&self) -> &str {
        "bank"
    }

    fn keys(&self) -> u32 {
        self.accounts.count()
    }

    fn spec(&self) -> Bank {
        let total = self.opening_balance * i64::from(self.accounts.count());
        Bank { total: Some(total), allows_negative: false }
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<BankStep>> {
        generate_scripts(shape, decide, |draw| {
            if weighted(draw, &[(50, true), (50, false)]) {
                return BankStep::Read;
            }
            let (slot, other) = (self.accounts.slot(draw), self.accounts.slot(draw));
            let amount = draw.range(1..=u64::from(AMOUNT_MAX));
            BankStep::Transfer { slot, other, amount: u32::try_from(amount).expect("small") }
        })
    }

    fn check_step(&self, step: &BankStep) -> Result<(), String> {
        match step {
            BankStep::Transfer { slot, other, .. } => self.accounts.check([*slot, *other]),
            BankStep::Read => Ok(()),
        }
    }

    fn operation(&self, step: &ScriptedStep<BankStep>, _issuer: &IssueContext<'_, ()>) -> BankAction {
        match step.step {
            BankStep::Transfer { slot, other, amount } => Self::transfer(slot, other, amount),
            BankStep::Read => BankAction::Read,
        }
    }

    fn is_read(&self, step: &BankStep) -> bool {
        *step == BankStep::Read
    }

    fn is_write(&self, _: &Bank, op: &BankAction) -> bool {
        *op != BankAction::Read
    }

    fn ping(&self) -> BankAction {
        BankAction::Read
    }

    /// Returns a transfer from each account to the next. Even a rejected transfer shows that the system is responsive.
    fn recovery(&self, _now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<BankAction> {
        let accounts = self.accounts.count();
        (0..accounts).map(|slot| Self::transfer(slot, (slot + 1) % accounts, 1)).collect()
    }

    fn final_reads(&self, _issued: &[BankAction]) -> Vec<BankAction> {
        vec![BankAction::Read]
    }

    fn checks(&self) -> Vec<Box<dyn Check<Bank>>> {
        vec![Box::new(ConservedTotal), Bank::linearizable()]
    }

    fn encode(&self, op: &BankAction, ret: Option<&BankRet>) -> Encoded {
        let (function, value) = match (op, ret) {
            (BankAction::Transfer { from, to, amount }, _) => {
                ("transfer", json!({ "from": from, "to": to, "amount": amount }))
            }
            (BankAction::Read, Some(BankRet::Balances(balances))) => ("read", json!(&balances[..])),
            (BankAction::Read, Some(BankRet::Done) | None) => ("read", json!(null)),
        };
        Encoded { function: function.into(), key: None, value }
    }
}
