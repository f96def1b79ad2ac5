//! An HTTP server on this machine that stands in for a chain node, a webhook or a collector.

use std::io::{BufRead, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use serde_json::Value;

/// A request that arrived completely.
#[derive(Debug, Clone)]
pub struct Request {
    /// Method and path, such as `GET /status`.
    pub what: String,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Request {
    /// Reads one request. Returns `None` if the connection ends first, or the request is not HTTP 1.1.
    pub fn read(stream: &mut impl BufRead) -> Option<Self> {
        let mut lines = stream.by_ref().lines();
        let what = lines.next()?.ok()?.strip_suffix(" HTTP/1.1")?.to_owned();
        let mut request = Self { what, headers: Vec::new(), body: Vec::new() };
        while let Some((name, value)) = lines.next()?.ok()?.split_once(':') {
            request.headers.push((name.to_owned(), value.trim().to_owned()));
        }
        request.body = vec![0; request.header("content-length").unwrap_or("0").parse().ok()?];
        stream.read_exact(&mut request.body).ok()?;
        Some(request)
    }

    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// The body as JSON, or `null` if it is not JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

/// An answer for a [`Server`], with a status such as `200 OK`.
#[must_use]
pub fn response(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Answers one request on each connection, and records it. It runs until [`Server::end`] or the end of the process.
#[derive(Debug)]
pub struct Server {
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
    ending: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Server {
    /// `answer` returns the whole text to send, usually a [`response`].
    pub fn start(answer: impl FnMut(&Request) -> String + Send + 'static) -> Self {
        Self::start_for(usize::MAX, answer)
    }

    /// Like [`Self::start`], but closes its port after this number of connections.
    pub fn start_for(connections: usize, answer: impl FnMut(&Request) -> String + Send + 'static) -> Self {
        Self::listen(0, connections, answer)
    }

    /// Like [`Self::start`], for a host with a network of its own.
    pub fn start_at(port: u16, answer: impl FnMut(&Request) -> String + Send + 'static) -> Self {
        Self::listen(port, usize::MAX, answer)
    }

    fn listen(
        port: u16,
        connections: usize,
        mut answer: impl FnMut(&Request) -> String + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
        let address = listener.local_addr().expect("a bound port");
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let ending = Arc::<AtomicBool>::default();
        let record = Arc::clone(&requests);
        let must_end = Arc::clone(&ending);
        let thread = std::thread::spawn(move || {
            let streams = listener.incoming().flatten().take(connections);
            for mut stream in streams.take_while(|_| !must_end.load(Ordering::SeqCst)) {
                // A client may be killed while it sends, or before it reads the answer.
                let Some(request) = Request::read(&mut BufReader::new(&stream)) else { continue };
                let text = answer(&request);
                record.lock().expect("no panic under this lock").push(request);
                let _gone = stream.write_all(text.as_bytes());
            }
        });
        Self { address, requests, ending, thread }
    }

    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// All requests so far.
    #[must_use]
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().expect("no panic under this lock").clone()
    }

    /// Stops the server, and returns all requests.
    ///
    /// # Panics
    /// If `answer` has panicked.
    pub fn end(self) -> Vec<Request> {
        self.ending.store(true, Ordering::SeqCst);
        // This connection wakes the thread. A server that has ended already refuses it.
        drop(TcpStream::connect(self.address));
        self.thread.join().expect("the server answered without a panic");
        self.requests.lock().expect("no panic under this lock").clone()
    }
}
