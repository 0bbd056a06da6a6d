//! Tests an unmodified axum service with hyper's pooling client; run it with `squall test`. With the planted bug, a
//! client disconnect cancels an append halfway through.

use std::error::Error;
use std::net::SocketAddr;
use std::rc::Rc;

use axum::http::Request;
use http_body_util::BodyExt;
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::host::net::lookup_host;
use squall::trial::SystemUnderTest;
use squall::workloads::{Client, KeyValue, OpError, append};
use squall::{NodeContext, NodeName, System, Trial, has_bug};

struct Service;

impl System for Service {
    type Client = Session;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
        Ok(axum_store::serve(has_bug("cancelled-append")).await?)
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        // Pass an IP address, because the HTTP client would look up a host name with the real resolver.
        let address = lookup_host((node.as_str(), 8080)).await?.next().expect("an address");
        Ok(Session { http: legacy::Client::builder(TokioExecutor::new()).build_http(), address })
    }
}

struct Session {
    http: legacy::Client<HttpConnector, String>,
    address: SocketAddr,
}

impl Client<KvSpec> for Session {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        let url = format!("http://{}/{}", self.address, op.key());
        let request = match op {
            KvOp::Get { .. } => Request::get(url),
            KvOp::Append { value: Value::Int(element), .. } => Request::post(format!("{url}/{element}")),
            _ => return Err(OpError::Definite("not supported".into())),
        };
        let response = self.http.request(request.body(String::new())?).await?;
        if !response.status().is_success() {
            return Err(OpError::Indeterminate(response.status().to_string()));
        }
        let body = response.collect().await?.to_bytes();
        match op {
            KvOp::Get { .. } => Ok(KvRet::Value(Value::list(serde_json::from_slice::<Vec<i64>>(&body)?))),
            _ => Ok(KvRet::Done),
        }
    }
}

// The adapter ends here.

fn store() -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    squall::trial(|| Service, append(3)).mutants(&["cancelled-append"])
}

#[test]
fn axum_survives_every_fault() {
    store().seeds(0..2).assert_valid();
}

#[test]
#[should_panic(expected = "invalid: append ")]
fn axum_must_finish_its_appends() {
    // Under all faults, about one seed in sixty shows this bug.
    store()
        .bug("cancelled-append")
        .nemesis("client-crash,crash,slow-sync")
        .shrink_limit(std::time::Duration::ZERO)
        .assert_valid();
}
