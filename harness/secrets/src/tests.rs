//! Tests what is masked, and what stays visible.

use super::*;

/// Splits `a <b> c` into the text `a b c` and the expected result `a * c`.
fn text_and_mask(marked: &str) -> (String, String) {
    let parts = || marked.split(['<', '>']).enumerate();
    let masked =
        parts().map(|(index, part)| if index % 2 == 1 { "*".repeat(part.len()) } else { part.into() });
    (parts().map(|(_, part)| part).collect(), masked.collect())
}

#[test]
fn payloads_lose_their_credentials_and_nothing_else() {
    for marked in [
        "GET /jobs?key=k1&access_token=<abc>&n=2 HTTP/1.1\r\nHost: db\r\nauthorization: Bearer <a.b c>\r\n\r\n",
        "PUT /k HTTP/1.1\r\nX-Api-Key: <7>\r\nIdempotency-Key: 8\r\nCookie: <a=\"1\"; b=2>\r\n\r\n9000001",
        "HTTP/1.1 302 Found\r\nSet-Cookie: <s=1>\r\nLocation: https://<ghp_1>@git/x\r\n\r\n",
        r#"{"key":"k1","password": "<a\"b>","token":7,"url":"redis://user:<p@ss>@cache:6379/0"}"#,
        r#"{"body":"{\"secret\":\"<x y>\",\"value\":\"9\"}"}"#,
        "user=ann&password=<123456>&token=41",
        "*3\r\n$4\r\nauth\r\n$3\r\n<ann>\r\n$2\r\n<$5>\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$7\r\n9000001\r\n",
        "*5\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$1\r\n<a>\r\n$2\r\n<pw>\r\n",
        "*4\r\n$6\r\nCONFIG\r\n$3\r\nSET\r\n$11\r\nrequirepass\r\n$2\r\n<pw>\r\n",
        "AUTH <ann pw>\r\nGET auth\r\nAUTH\r\n",
        "postgres://ann@db/shop says: invalid token: expired",
    ] {
        let (text, masked) = text_and_mask(marked);
        assert_eq!(String::from_utf8_lossy(&Secrets::default().mask_payload(text.as_bytes())), masked);
    }
}

#[test]
fn output_loses_known_values_even_in_part_or_in_base64() {
    let mut secrets = Secrets::default();
    ["sk-live-0123456789abcdef", "amqp://app:hunter22@queue/", "short", "9000001"]
        .iter()
        .for_each(|value| secrets.add(value));
    for marked in [
        "key <sk-live-0123456789abcdef>, cut <0123456789abcdef>, token=abc",
        "login <hunter22> at queue, short, 9000001",
        "Basic <c2stbGl2ZS0wMTIzNDU2Nzg5YWJjZGVm>",
        "sent {'Authorization': 'Bearer <other>'} to http://a:<b>@c",
    ] {
        let (mut text, masked) = text_and_mask(marked);
        assert!(secrets.mask_text(&mut text));
        assert_eq!(text, masked);
    }
}

#[test]
fn no_prefix_of_a_message_makes_the_search_panic() {
    let text = "é--token \"a\\\nAUTH\r\n$1\r\né=x://é:é@ Authorization: a \"k\":\\\"TOKEN= A='";
    for (start, end) in (0..text.len()).flat_map(|start| (start..=text.len()).map(move |end| (start, end))) {
        assert_eq!(Secrets::default().mask_payload(&text.as_bytes()[start..end]).len(), end - start);
        text.get(start..end).map(in_settings);
    }
}

#[test]
fn a_stored_command_refers_to_its_secrets() {
    let quote: fn(&str) -> String = |text| format!("[{text}]");
    for (command, expected) in [
        (
            "API_TOKEN=abc MODE=fast PYTHONPATH=src:lib1 pytest -k a=b",
            r#"[API_TOKEN=]"${API_TOKEN:?}"[ MODE=fast PYTHONPATH=src:lib1 pytest -k a=b]"#,
        ),
        (
            "export DB='two words-1'; T=$(cat t) A_KEY=$KEY ./run",
            r#"[export DB=']"${DB:?}"['; T=$(cat t) A_KEY=$KEY ./run]"#,
        ),
        (
            "run --password x --api-key=y -H 'Authorization: Basic z'",
            r#"[run --password ]"${PASSWORD:?}"[ --api-key=]"${API_KEY:?}"[ -H 'Authorization: Basic ]"${AUTHORIZATION:?}"[']"#,
        ),
        (
            "a redis://:one@x redis://:two@y",
            r#"[a redis://:]"${URL_PASSWORD:?}"[@x redis://:]"${URL_PASSWORD_2:?}"[@y]"#,
        ),
        ("TOKEN= URL=http://api:80/v1 DEBUG=1 npm test", "[TOKEN= URL=http://api:80/v1 DEBUG=1 npm test]"),
        ("", "[]"),
    ] {
        assert_eq!(SecretVariables::default().word(command, quote), expected);
    }
    assert_eq!(
        SecretVariables::default().words(&["node", "--token", "x", "-v"], quote),
        r#"[node] [--token] "${TOKEN:?}" [-v]"#
    );
}
