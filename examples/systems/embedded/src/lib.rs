//! A list server backed by an embedded database (redb, SQLite or sled) behind `spawn_blocking`. It does not depend on
//! Squall.

use std::error::Error;
use std::io;
use std::sync::{Arc, Mutex};

use redb::{ReadableDatabase, ReadableTable};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, spawn_blocking};

const PORT: u16 = 7_000;
const LISTS: redb::TableDefinition<&str, String> = redb::TableDefinition::new("lists");

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// A storage backend for lists. Each list is a string of space-separated elements.
pub trait Store: Sized + Send + 'static {
    /// Opens the store. If `is_durable` is false, commits do not wait for the disk.
    fn open(is_durable: bool) -> Result<Self>;
    fn get(&self, key: &str) -> Result<String>;
    fn append(&self, key: &str, element: &str) -> Result<()>;
}

pub struct Redb(redb::Database, redb::Durability);

impl Store for Redb {
    fn open(is_durable: bool) -> Result<Self> {
        // A power loss during creation leaves a file that redb cannot open, so create it under a temporary name and
        // rename it.
        if !std::fs::exists("lists.redb")? {
            std::fs::File::create("lists.new")?;
            let transaction = redb::Database::create("lists.new")?.begin_write()?;
            transaction.open_table(LISTS)?;
            transaction.commit()?;
            std::fs::rename("lists.new", "lists.redb")?;
        }
        std::fs::File::open(".")?.sync_all()?;
        let durability = if is_durable { redb::Durability::Immediate } else { redb::Durability::None };
        Ok(Self(redb::Database::open("lists.redb")?, durability))
    }

    fn get(&self, key: &str) -> Result<String> {
        Ok(self.0.begin_read()?.open_table(LISTS)?.get(key)?.map(|list| list.value()).unwrap_or_default())
    }

    fn append(&self, key: &str, element: &str) -> Result<()> {
        let mut transaction = self.0.begin_write()?;
        transaction.set_durability(self.1)?;
        let mut table = transaction.open_table(LISTS)?;
        let list = table.get(key)?.map(|list| list.value()).unwrap_or_default();
        table.insert(key, format!("{list} {element}"))?;
        drop(table);
        Ok(transaction.commit()?)
    }
}

pub struct Sqlite(rusqlite::Connection);

impl Store for Sqlite {
    fn open(is_durable: bool) -> Result<Self> {
        let connection = rusqlite::Connection::open("lists.sqlite")?;
        connection.pragma_update(None, "journal_mode", "WAL")?;
        connection.execute("CREATE TABLE IF NOT EXISTS lists (key TEXT PRIMARY KEY, list TEXT)", [])?;
        // The log may end with a commit that the last process could not sync. Clients must not read it before it is durable.
        connection.pragma_update(None, "wal_checkpoint", "TRUNCATE")?;
        connection.pragma_update(None, "synchronous", if is_durable { "FULL" } else { "NORMAL" })?;
        Ok(Self(connection))
    }

    fn get(&self, key: &str) -> Result<String> {
        let query = "SELECT coalesce(max(list), '') FROM lists WHERE key = ?1";
        Ok(self.0.prepare_cached(query)?.query_row([key], |row| row.get(0))?)
    }

    fn append(&self, key: &str, element: &str) -> Result<()> {
        let statement =
            "INSERT INTO lists VALUES (?1, ?2) ON CONFLICT DO UPDATE SET list = list || ' ' || ?2";
        self.0.prepare_cached(statement)?.execute([key, element])?;
        Ok(())
    }
}

pub struct Sled {
    db: sled::Db,
    is_durable: bool,
}

impl Store for Sled {
    fn open(is_durable: bool) -> Result<Self> {
        let db = sled::open("lists.sled")?;
        db.flush()?;
        // sled does not fsync its configuration file, but cannot open without it.
        for path in ["lists.sled/conf", "lists.sled/db", "lists.sled", "."] {
            std::fs::File::open(path)?.sync_all()?;
        }
        Ok(Self { db, is_durable })
    }

    fn get(&self, key: &str) -> Result<String> {
        Ok(String::from_utf8(self.db.get(key)?.unwrap_or_default().to_vec())?)
    }

    fn append(&self, key: &str, element: &str) -> Result<()> {
        self.db.insert(key, format!("{} {element}", self.get(key)?).as_bytes())?;
        if self.is_durable {
            self.db.flush()?;
            // On Linux, sled mostly flushes with `sync_file_range`, which makes nothing durable.
            std::fs::File::open("lists.sled/db")?.sync_data()?;
        }
        Ok(())
    }
}

/// Serves one request per connection: `KEY` reads a list, and `KEY ELEMENT` appends to it. Returns on the first storage
/// error.
pub async fn serve<S: Store>(is_durable: bool) -> Result<()> {
    let store = Arc::new(Mutex::new(Some(spawn_blocking(move || S::open(is_durable)).await??)));
    let (listener, mut connections) = (TcpListener::bind(("0.0.0.0", PORT)).await?, JoinSet::new());
    loop {
        tokio::select! {
            biased;
            Some(answered) = connections.join_next() => answered??,
            accepted = listener.accept() => drop(connections.spawn(answer(Arc::clone(&store), accepted?.0))),
        }
    }
}

/// Handles a request. The store is `None` after its first error.
async fn answer<S: Store>(store: Arc<Mutex<Option<S>>>, mut stream: TcpStream) -> Result<()> {
    let Ok(request) = read_line(&mut stream).await else { return Ok(()) };
    let reply = spawn_blocking(move || -> Result<String> {
        let mut place = store.lock().map_err(|_| "a request has panicked")?;
        let store = place.take().ok_or("the store has failed")?;
        let reply = match request.split_once(' ') {
            Some((key, element)) => store.append(key, element).map(|()| String::new())?,
            None => store.get(&request)?,
        };
        *place = Some(store);
        Ok(reply)
    });
    let _ = stream.write_all((reply.await?? + "\n").as_bytes()).await;
    Ok(())
}

/// Sends a request to a server and returns the response.
pub async fn ask(host: &str, request: String) -> io::Result<String> {
    let mut stream = TcpStream::connect((host, PORT)).await?;
    stream.write_all((request + "\n").as_bytes()).await?;
    read_line(&mut stream).await
}

async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    line.strip_suffix('\n').map(Into::into).ok_or(io::ErrorKind::UnexpectedEof.into())
}
