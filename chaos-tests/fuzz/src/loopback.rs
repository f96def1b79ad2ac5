//! Servers that answer with the input. So a target runs the real client, and all that it calculates from the answers.

use interlock_toychain::websocket_answer;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

/// A paused clock jumps to the next timer, also while bytes are on their way. Short jumps let them arrive in time.
const CLOCK_STEP: Duration = Duration::from_millis(10);
const UPGRADED: &[u8] = b"HTTP/1.1 101 x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";

/// Runs on the real clock. All inputs share the runtime, because creating one takes longer than most parsers.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    thread_local! {
        static RUNTIME: Runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    }
    RUNTIME.with(|runtime| runtime.block_on(future))
}

pub(crate) async fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("its address").port();
    (listener, port)
}

/// The connection frees its port as soon as it ends. Otherwise a run would use up all ports.
pub(crate) async fn accept(listener: &TcpListener) -> TcpStream {
    let (stream, _) = listener.accept().await.expect("a connection");
    stream.set_zero_linger().and_then(|()| stream.set_nodelay(true)).expect("options of a socket");
    stream
}

/// An input for [`Answers::of_lines`].
pub(crate) fn lines(bodies: &[serde_json::Value]) -> Vec<u8> {
    bodies.iter().flat_map(|body| format!("{body}\n").into_bytes()).collect()
}

/// HTTP answers, each with a text that the head of its request contains. Answers with the same text take turns.
pub(crate) struct Answers(Vec<(&'static str, Vec<u8>)>);

impl Answers {
    /// Each line of the input is the body for one route.
    pub(crate) fn of_lines(status: u16, routes: &[&'static str], input: &[u8]) -> Self {
        let answers = input.split(|byte| *byte == b'\n').map(|body| http_answer(status, body));
        Self(routes.iter().copied().zip(answers).collect())
    }

    pub(crate) fn with_websocket(mut self, frames: &[u8]) -> Self {
        self.0.push(("/websocket", [UPGRADED, frames].concat()));
        self
    }

    /// Runs `client` with the URL of a server that gives these answers. Its pauses take no real time.
    pub(crate) fn serve<T>(self, client: impl AsyncFnOnce(String) -> T) -> T {
        let runtime =
            Builder::new_current_thread().enable_all().start_paused(true).build().expect("a runtime");
        let (listener, port) = runtime.block_on(listen());
        let answers = Arc::new(Mutex::new(self));
        runtime.spawn(async move {
            loop {
                tokio::spawn(answer_all(accept(&listener).await, Arc::clone(&answers)));
            }
        });
        runtime.spawn(async {
            loop {
                tokio::time::sleep(CLOCK_STEP).await;
            }
        });
        runtime.block_on(client(format!("http://127.0.0.1:{port}")))
    }

    fn next_for(&mut self, head: &str) -> Vec<u8> {
        let Some(index) = self.0.iter().position(|(route, _)| head.contains(route)) else {
            return http_answer(404, b"");
        };
        let answer = self.0[index].1.clone();
        self.0[index..].rotate_left(1);
        answer
    }
}

fn http_answer(status: u16, body: &[u8]) -> Vec<u8> {
    [format!("HTTP/1.1 {status} x\r\nContent-Length: {}\r\n\r\n", body.len()).as_bytes(), body].concat()
}

async fn answer_all(stream: TcpStream, answers: Arc<Mutex<Answers>>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        stream.read_exact(&mut vec![0; length.unwrap_or(0)]).await?;

        let answer = answers.lock().expect("no holder panics").next_for(&head);
        let Some(frames) = answer.strip_prefix(UPGRADED) else {
            stream.write_all(&answer).await?;
            continue;
        };
        let key = head.lines().find_map(|line| line.strip_prefix("sec-websocket-key: ")).unwrap_or_default();
        stream.write_all(&[websocket_answer(key).as_bytes(), frames].concat()).await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
    }
}
