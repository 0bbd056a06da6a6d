//! Tests the `application` workload against `machines/shop.py` and its planted bugs.

use std::fs;

use crate::common::command::{directory, done};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

/// The start of each client. The methods of a test begin on line 7.
const CLIENT: &str = "from squall_client import *
MODEL = None
class Shop(HttpClient):
    @operation(order=unique())
    def buy(self, order):
        self.post(f'/order/{order}')";

pub(super) const PAID_ONCE: &str = "
    @invariant
    def paid_once(self):
        paid = self.get('/pay').json()
        twice = {order for order in paid if paid.count(order) > 1}
        assert not twice
    @final_check(within_s=5)
    def all_paid(self, history):
        unpaid = {call.args['order'] for call in history.ok('buy')} - set(self.get('/pay').json())
        assert not unpaid, f'never paid: {sorted(unpaid)}'";

pub(super) fn shop(bug: &str, methods: &str) -> Option<Replicas> {
    let shop = (can_simulate_servers() && has_program("python3")).then(|| Replicas(directory()))?;
    let cluster = format!(
        "port = 80
        workload = 'application'
        recovery_timeout_s = 8
        quiet_period_s = 1
        roles.api = {{ command = '{SAMPLES}/shop.py api {bug}', clients = true, restart = true }}
        roles.worker = {{ command = '{SAMPLES}/shop.py worker {bug}', ready = 'true' }}
        client = {{ kind = 'command', command = 'python3 -S client.py' }}"
    );
    fs::write(shop.0.path().join("cluster.toml"), cluster).unwrap();
    fs::write(shop.0.path().join("client.py"), format!("{CLIENT}{methods}\nShop('api').serve(MODEL)"))
        .unwrap();
    Some(shop)
}

/// Runs a short plan, and asserts the exit code and parts of the output.
#[track_caller]
fn expect(shop: &Replicas, (faults, options): (&str, &str), code: i32, parts: &[&str]) {
    let options = format!("--ops 32 {options}");
    let (actual, text) = match faults {
        "" => shop.squall(&format!("run --nemesis none --duration 2s --shrink 0s {options}")),
        _ => shop.run(faults, &options),
    };
    assert_eq!(actual, code, "{text}");
    assert_in_order(&text, parts);
}

/// Replaces text in the cluster file.
fn configure(shop: &Replicas, old: &str, new: &str) {
    let path = shop.0.path().join("cluster.toml");
    let text = fs::read_to_string(&path).unwrap();
    assert!(text.contains(old), "{text}");
    fs::write(path, text.replace(old, new)).unwrap();
}

const API_CRASH: (&str, &str) = ("at 1500ms: crash api for 10ms", "");
const NO_FAULTS: (&str, &str) = ("", "");
const WORKER_CRASH: &str = "on value-received of worker plus 40ms: crash worker for 100ms";

#[test]
#[ignore = "slow: .ci/run"]
fn a_double_payment_is_found_shrunk_and_replayed() {
    let Some(buggy) = shop("twice", PAID_ONCE) else { return };
    expect(
        &buggy,
        (WORKER_CRASH, "--shrink 15runs"),
        1,
        &["paid_once failed: client.py:11: assert not twice"],
    );
    let plan: serde_json::Value = serde_json::from_str(&buggy.file("shrunk/plan.json")).unwrap();
    let steps: Vec<_> =
        plan["script"].as_array().unwrap().iter().flat_map(|one| one.as_array().unwrap()).collect();
    assert!(steps.len() == 1 && steps[0]["step"]["f"] == "buy", "{steps:?}");
    assert_in_order(&buggy.squall("replay results/latest/shrunk").1, &["same run as stored"]);
    expect(&shop("none", PAID_ONCE).unwrap(), (WORKER_CRASH, "--check-determinism"), 0, &[]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_final_check_finds_an_order_that_a_power_loss_has_erased() {
    let Some(buggy) = shop("unsynced", PAID_ONCE) else { return };
    let faults = ("on write-acknowledged nth 3 plus 5ms: crash api losing unsynced for 10ms", "");
    expect(
        &buggy,
        faults,
        1,
        &["all_paid still failed after 5 s", "never paid: [9000", "api lost 9000", "api loses"],
    );
    let rollback = ["api removed 9000", "after a power loss", "of committed", "api removes 9000"];
    expect(&shop("rollback", PAID_ONCE).unwrap(), faults, 1, &rollback);
    expect(&shop("none", PAID_ONCE).unwrap(), faults, 0, &[]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_long_list_of_faults_keeps_the_first_crash_of_a_service() {
    let check = "
    @final_check(within_s=1)
    def nothing_was_bought(self, history):
        first = history.ok('buy')[0].args['order']
        assert not first";
    let Some(shop) = shop("none", check) else { return };
    let pauses =
        [5, 6, 7, 8, 9, 12, 13, 14, 15, 16].map(|tenths| format!("at {tenths}00ms: pause api for 9ms\n"));
    let faults = pauses.concat() + "at 1s: crash worker for 10ms";
    expect(&shop, (&faults, ""), 1, &["more faults", "worker crashes"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_application_must_recover() {
    let Some(buggy) = shop("stuck", "") else { return };
    expect(&buggy, ("at 1s: crash api for 10ms", ""), 1, &["did not succeed", "no connection"]);
    let parts = ["api does not stay up", "the log is locked", "api crashes"];
    expect(&shop("looping", "").unwrap(), ("at 1s: crash api for 10ms", ""), 1, &parts);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_model_finds_a_race() {
    let methods = "
    buy = None
    @operation
    def ticket(self):
        return self.post('/ticket').json()
    @invariant
    def unknown_to_the_model(self):
        pass
class Tickets:
    def initial(self):
        return 0
    def step(self, state, call):
        if not call.returned(state):
            raise Illegal(f'the next ticket is {state}')
        yield state + 1
MODEL = Tickets()";
    let Some(buggy) = shop("racy", methods) else { return };
    expect(&buggy, NO_FAULTS, 1, &["not linearizable", "Ticket by client"]);
    expect(&shop("none", methods).unwrap(), NO_FAULTS, 0, &[]);
    let misspelled = shop("racy", &methods.replace("state + 1", "stat + 1")).unwrap();
    expect(&misspelled, NO_FAULTS, 3, &["client.py:20: NameError"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_id_that_the_application_assigns_is_traced_to_overlapping_calls() {
    let methods = "
    buy = None
    @operation
    def ticket(self):
        return f'ticket~{self.post(\"/ticket\").json()}='
    @final_check(within_s=0)
    def distinct(self, history):
        tickets = [call.result for call in history.ok()]
        assert len(set(tickets)) == len(tickets), max(tickets, key=tickets.count)";
    let Some(buggy) = shop("racy", methods) else { return };
    expect(&buggy, NO_FAULTS, 1, &["overlapped", "returns ticket~", "returns ticket~"]);
}

/// The final check examines the history itself, and the last assertion shows that it got that far.
#[test]
#[ignore = "slow: .ci/run"]
fn arguments_and_outcomes_reach_the_history() {
    let methods = "
    @setup
    def prepare(self):
        self.post('/done/1')
    @operation(weight=9, status=choice([200, 409, 503]), size=choice(range(-2**62, 2**62)), a=unique(), b=unique())
    def send(self, status, size, a, b):
        assert 1 in self.get('/done').json()
        self.post(f'/{status}')
        return {'sum': a + b}
    @operation(read_only=True, a=argument_of('send', 'a'), b=argument_of('send', 'b'), result=result_of('send'))
    def look(self, a, b, result):
        assert result == {'sum': a + b}
    @final_check(within_s=0)
    def complete(self, history):
        calls = [call for call in history if call.function == 'send']
        assert {(call.args['status'], call.outcome) for call in calls} == {(200, 'ok'), (409, 'fail'), (503, 'info')}
        assert len({call.args[name] for call in calls for name in ('a', 'b', 'size')}) == 3 * len(calls)
        assert history.ok('look') and all(call.start_ms <= call.end_ms for call in history.ok())
        __import__('time').sleep(10)
        assert False, 'reached the end'";
    let Some(shop) = shop("none", methods) else { return };
    expect(&shop, NO_FAULTS, 1, &["reached the end"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_mistake_in_the_client_is_never_a_violation() {
    for (decorator, method, code, message) in [
        ("operation", "def f(self) pass", 2, "line 8"),
        ("operation(x=5)", "def f(self, x): pass", 2, "x must be unique()"),
        ("operation", "def f(self, x): pass", 2, "client.py:7: f does not match its decorator"),
        ("operation(x=result_of('by'))", "def f(self, x): pass", 2, "\"by\", which is not another operation"),
        ("operation", "def get(self): pass", 2, "client.py:7: get replaces a method"),
        ("invariant", "async def f(self): assert False", 2, "must not be async"),
        ("invariant", "def f(self): return False", 3, "client.py:7: f returned False"),
        ("invariant", "def f(self): assert {}['total']", 3, "client.py:8: KeyError"),
        ("invariant", "def f(self): self.get('/typo')", 3, "client.py:8: HttpError: GET /typo"),
        ("final_check", "def f(self, history): history.ok('by')", 3, "client.py:8: ValueError: there is no"),
        (
            "operation",
            "def f(self): return self.get('/pay')",
            3,
            "client.py:7: f returned a value that is not",
        ),
        ("operation", "def f(self): self.post('/typo')", 4, "f never succeeded; first error: client.py:8"),
    ] {
        let Some(shop) = shop("none", &format!("\n    @{decorator}\n    {method}")) else { return };
        expect(&shop, NO_FAULTS, code, &[message]);
    }
    expect(&shop("none", "").unwrap(), ("", "--workload set"), 3, &["workload = \"application\""]);
}

#[test]
fn a_client_in_another_language_declares_its_functions_in_json() {
    let Some(shop) = shop("none", "") else { return };
    let client = r#"while read -r line; do case $line in
        *declare*) echo '{"type": "ok", "value": {"functions": [{"f": "check", "kind": "final_check"},
            {"f": "pick", "kind": "operation", "args": {"color": {"choice": ["red"]}}}]}}' | tr -d '\n'; echo;;
        *history*'"color":"red"'*'"result":7'*) echo '{"type": "violation", "error": "picked <b>red"}';;
        *) echo '{"type": "ok", "value": 7}';;
    esac; done"#;
    configure(&shop, "python3 -S client.py", "sh client");
    fs::write(shop.0.path().join("client"), client).unwrap();
    expect(&shop, NO_FAULTS, 1, &["final check check failed: picked <b>red"]);
    assert!(shop.file("report.html").contains("picked") && !shop.file("report.html").contains("<b>red"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_assertion_counts_after_its_timeout_and_a_crash() {
    let methods = "
    @operation(weight=1)
    def slow(self):
        __import__('time').sleep(9)
        assert False, 'too late'";
    let Some(shop) = shop("none", methods) else { return };
    configure(&shop, "quiet_period_s = 1", "quiet_period_s = 10");
    expect(&shop, API_CRASH, 1, &["operation slow failed", "too late", "gets no result in time"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn numbers_reach_arguments_checks_and_models_unchanged() {
    let methods = r#"
    @operation(value=choice([[2**127 + 1, -10**400, 1701000000.1460001, 1e-07, '"1.10']]))
    def echo(self, value):
        assert value == VALUE
        return value
    @operation(value=result_of('echo'))
    def look(self, value):
        assert value == VALUE
    @final_check(within_s=0)
    def unchanged(self, history):
        assert history.ok('look') and all(call.result == VALUE for call in history.ok('echo'))
VALUE = [2**127 + 1, -10**400, 1701000000.1460001, 1e-07, '"1.10']
class Echo:
    def initial(self):
        return 0
    def step(self, state, call):
        if call.function != 'echo' or call.returned(VALUE):
            yield 0
MODEL = Echo()"#;
    let Some(shop) = shop("none", methods) else { return };
    expect(&shop, NO_FAULTS, 0, &[]);
    assert_in_order(
        &shop.file("history.jsonl"),
        &["170141183460469231731687303715884105729", ",1701000000.1460001,"],
    );
    assert_in_order(&shop.squall("replay results/latest").1, &["same run as stored"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn checks_must_still_hold_after_the_quiet_period() {
    let Some(shop) = shop("expiring", PAID_ONCE) else { return };
    expect(&shop, API_CRASH, 0, &[]);
    configure(&shop, "quiet_period_s = 1", "");
    expect(&shop, API_CRASH, 1, &["all_paid passed at first, but later failed"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_operation_must_work_again_with_each_of_a_few_arguments() {
    let methods = "
    @operation(name=choice(['order', 'pay']))
    def look(self, name):
        self.get(f'/{name}')";
    let Some(shop) = shop("partly-stuck", methods) else { return };
    expect(&shop, API_CRASH, 1, &["operation look worked earlier", "GET /pay returned <500"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_replica_that_stays_broken_is_not_hidden_by_failover() {
    let methods = "
    def connect(self):
        self.address = __import__('sys').argv[1]";
    let Some(shop) = shop("stuck", methods) else { return };
    configure(&shop, "clients = true", "clients = true, nodes = 2");
    configure(&shop, "client.py", "client.py {host}");
    configure(&shop, "roles.worker", "# roles.worker");
    expect(&shop, ("at 1500ms: crash api-2 for 10ms", ""), 1, &["operation buy worked earlier", "api-2:"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_invariant_that_never_completes_during_the_faults_is_reported() {
    let methods = "
    @invariant(weight=3)
    def reachable(self):
        if __import__('time').time() < 1701000002.2:
            raise ConnectionError";
    let Some(shop) = shop("none", methods) else { return };
    expect(
        &shop,
        ("at 10ms: pause worker for 1s", ""),
        0,
        &["reachable, because it never completed during the faults"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_service_that_no_client_reaches_must_recover_unless_it_excludes_the_fault() {
    let looping = "command = \"sh -c 'mkdir lock && sleep 999'\", restart = true, ready = 'true'";
    let unready = "command = \"sh -c 'mkdir lock || rmdir lock; sleep 999'\", ready = 'test -e lock'";
    let finished = "command = \"sh -c 'mkdir lock && sleep 999; sleep 7'\", restart = true, ready = 'true'";
    let excluding = format!("{looping}, exclude_faults = ['crash']");
    let faults = "at 500ms: crash mailer for 10ms\nat 1s: pause api for 99ms";
    for (role, code, words) in [
        (looping, 1, "mailer does not stay up"),
        (unready, 1, "the check of mailer fails"),
        (finished, 1, "although it keeps running without faults"),
        (&excluding, 0, "valid"),
    ] {
        let keys = format!("quiet_period_s = 9\nroles.mailer = {{ {role} }}");
        let Some(shop) = shop("none", "") else { return };
        configure(&shop, "quiet_period_s = 1", &keys);
        configure(&shop, "roles.worker", "# roles.worker");
        expect(&shop, (faults, ""), code, &[words]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_role_gets_its_modules_its_setup_and_a_copied_file() {
    let Some(shop) = shop("none", "") else { return };
    let settings = r#"{"a": {"b": "{name} {{ }}}"}}"#;
    let module = format!("import time\nassert open('own.json').read() == '{settings}'\ntime.sleep(999)");
    fs::write(shop.0.path().join("mailer.py"), module).unwrap();
    fs::write(shop.0.path().join("settings.json"), settings).unwrap();
    let role = "files.'settings.json' = { copy = 'settings.json' }
        roles.mailer = { command = 'python3 -Sm mailer', setup = 'cp settings.json own.json', restart = true }
        # roles.worker";
    configure(&shop, "roles.worker", role);
    expect(&shop, NO_FAULTS, 3, &["No module named mailer", "{project}"]);
    assert!(shop.file("log.txt").matches("No module").count() <= 15);
    configure(&shop, "setup =", "environment.PYTHONPATH = '{project}', setup =");
    expect(&shop, NO_FAULTS, 0, &[]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_outage_starts_few_client_programs() {
    let methods = "
    @operation(weight=30)
    def wait(self):
        time.sleep(max(0, 1701000009 - time.time()))
import sys, time
print('a client starts', file=sys.stderr)";
    let Some(shop) = shop("none", methods) else { return };
    shop.squall("run --nemesis none --duration 8s --clients 4 --ops 200");
    let starts = shop.file("log.txt").matches("a client starts").count();
    assert!((5..=10).contains(&starts), "{starts}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_starter_of_a_node_project_finds_a_lost_order() {
    let Some(shop) = shop("unsynced", "").filter(|_| has_program("node")) else { return };
    let project = directory();
    fs::write(project.path().join("package.json"), "{}").unwrap();
    assert!(done(project.path(), "init --application").status.success());
    let client = fs::read_to_string(project.path().join("client.mjs")).unwrap();
    let client =
        client.replace(r#""/items", { json: { id: item } }"#, "`/order/${item}`").replace("/items", "/order");
    fs::write(shop.0.path().join("client.mjs"), client.replace("withinS: 30", "withinS: 1")).unwrap();
    configure(&shop, "python3 -S client.py", "node client.mjs api:80");
    let faults = ("at 1s: crash api losing unsynced for 10ms", "");
    expect(&shop, faults, 1, &["createdItemsExist", "assert.deepEqual(missing, [])", "api lost 9000"]);
}
