//! Tests the messages for mistakes in a cluster file.

use super::*;

fn parse(head: &str) -> Result<ClusterFile, String> {
    ClusterFile::parse(&format!("{head}\n[client]\nkind = \"redis\""), ".".into())
}

#[test]
fn mistakes_have_their_line_and_a_remedy() {
    let cases = [
        ("nodes = 0\ncommand = 's'", "line 1: nodes is 0; it must be between 1 and 9"),
        ("value_bytes_max = 5", "value_bytes_max must be between 64 and 1048576"),
        ("nodes = 2", "it needs a command, which starts each node"),
        ("nodes = 2\ncommands = ['s']", "line 2: it has 1 commands for 2 nodes; give each node one"),
        (
            "# {n3.peer}\nnodes = 2\ncommand = 's {n3.peer}'",
            "line 3: {n3.peer} refers to an unknown node; there are n1, n2",
        ),
        (
            "nodes = 2\ncommand = 's'\nready = 'r {port}'",
            "line 3: {port} is unknown; the placeholders are {name}",
        ),
        ("nodes = 2\ncommand = '{first:s|}'", "line 2: a command is empty on n2"),
        ("nodes = 2\ncommand = 's ${HOME'", "line 2: unclosed brace: {HOME; write {{ for a literal brace"),
        ("nodes = 2\ncommand = 's'\nfiles.a = 'b { c }'", "the file a: { c } is unknown"),
        ("nodes = 2\ncommand = 's'\nfiles.'../a' = ''", "line 3: the file \"../a\" is not below {dir}"),
        ("nodes = 2\ncommand = 's'\nfiles.xy = { template = 'none' }", "line 3: cannot read none"),
        ("nodes = 2\ncommand = 's'\nfiles.a = 1", "a string, or { template = \"FILE\" }"),
        (
            "nodes = 7\ncommand = 's'\n[monitors]\nnodes = 3\ncommand = 'm'",
            "line 3: 7 servers and 3 monitors",
        ),
        ("nodes = 2\ncommand = 's'\noperator.stop = 'SIGSTOP'", "line 3: stop cannot be SIGSTOP; write"),
        ("nodes = 2\ncommand = 's'\n[operator]\nremove = 'r'", "line 3: a server that is removed must"),
        ("nodes = 2\ncommand = 's'\nleader = 1", "a log message, or { command"),
        (
            "nodes = 2\ncommand = 's'\nmaintenance.'a: b' = 'c'",
            "line 3: \"a: b\" is not a valid maintenance task name",
        ),
        ("", "it needs `nodes` and `command`, or tables"),
        ("nodes = 2\nroles.a.command = 's'", "line 1: `nodes` is for a file without roles"),
        ("roles.a.command = 's'", "line 2: the clients need the `port`"),
        ("port = 1\nroles.a.nodes = 2", "line 2: role a: it needs a `command` or an `image`"),
        ("port = 1\nroles.a.command = 's'\nroles.b.command = 's'", "as in roles.a.clients = true"),
        ("port = 1\nroles.a = { command = 's', nodes = 65 }", "at most 64"),
        ("port = 1\nroles.'a b'.command = 's'", "line 2: \"a b\" is not a valid machine name"),
        ("port = 1\nroles.a = { command = 's', after = ['a'] }", "the dependencies form a cycle"),
        ("port = 1\nroles.a = { command = 's', after = ['b'] }", "after b, which is not a role"),
        ("port = 1\nroles.a.command = 's {b.each:{name}|,}'", "refers to an unknown role"),
        ("port = 1\nroles.a = { command = 's', exclude_faults = ['crsh'] }", "role a: exclude_faults: "),
        ("nodes = 1\ncommand = 's'\nquiet_period_s = 999999", "line 3: quiet_period_s must be at most"),
        ("nodes = 2\ncomand = 's'", "unknown field `comand`; did you mean `command`?"),
    ];
    for (head, expected) in cases {
        let mistake = parse(head).expect_err("a mistake");
        assert!(mistake.contains(expected), "{mistake}");
    }
}

#[test]
fn mistakes_in_log_rules_and_replicas_have_their_line_and_a_remedy() {
    let cases = [
        (
            "log_rules.vote = { pattern = '(', never_decreases = 'a' }",
            "line 3: log rule \"vote\": `pattern` is not usable",
        ),
        ("log_rules.r = { pattern = '(a{99}){99}' }", "exceeded size limit"),
        ("log_rules.r = { pattern = 'a', never_decreases = 'b' }", "no capture \"b\""),
        ("log_rules.r = { pattern = 'a', determines = 'server' }", "needs a `key`"),
        ("log_rules.r = { pattern = 'a', never_decreases = 'server' }", "can never fail"),
        ("replicas = { digest = 'd', role = 'db' }", "line 3: [replicas] needs at least two servers"),
        ("replicas.digest = 'd {port}'", "line 3: {port} is unknown"),
        ("may_be_down = 2", "line 3: may_be_down leaves none of the 2 servers"),
        ("may_be_down = ['n3']", "line 3: may_be_down names \"n3\"; the servers are n1, n2"),
        ("fail_on = ['storms']", "did you mean `storm`?"),
    ];
    for (keys, expected) in cases {
        let mistake = parse(&format!("nodes = 2\ncommand = 's'\n{keys}")).expect_err("a mistake");
        assert!(mistake.contains(expected), "{mistake}");
    }
}
