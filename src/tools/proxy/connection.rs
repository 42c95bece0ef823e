//! The thread of an application's connection: moves bytes between the sockets and the connection's state.

use super::link::{Backoff, Link, TURN_TIME, poll_entry, receive_into, sleep};
use super::resumable::{Close, Resumable, Side};
use super::shared::{Application, Proxy};
use super::view::{ClusterView, Drain, NodeAddress, Progress, Route, SILENCE_MAX, Target};
use crate::connection::attachment::frames::{HEADER_BYTES, PAYLOAD_BYTES_MAX, read_frame};
use crate::net::connection_limit::NO_SLOT;
use crate::net::receive_window::ReceiveWindow;
use crate::net::send_queue::SendQueue;
use crate::net::sockets::{NonBlocking, WithDeadline, describe};
use crate::runtime::bell::BellListener;
use crate::runtime::memory::allowance::BUFFER_BYTES_MIN;
use rustix::net::RecvFlags;
use std::convert::Infallible;
use std::io::{self, ErrorKind, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// After the last reply, input is discarded for so long. A reset would destroy replies in transit.
const LINGER_TIME: Duration = Duration::from_secs(1);
/// The first timeout of a dial, and of the welcome: a load balancer may have chosen a frozen node. The timeout doubles
/// each time that it passes, because a new leader may have thousands of handshakes to do.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a resumption waits for the input that the application's socket still holds.
const SEEK_TIME: Duration = Duration::from_millis(50);

const FULL_LEADER: &str = "the leader has no free connection; raise its --max-connections, or use smaller pools";
const OTHER_LOG: &str = "the cluster has been restored or replaced while the connection was blocked";

pub(super) fn serve(proxy: &Proxy, application: &Application) {
    let mut bell = BellListener::default();
    bell.listen(&proxy.bell);
    let (route, progress) = proxy.look(|view| (view.route.clone(), Arc::clone(&view.progress)));
    let mut connection = ProxiedConnection {
        proxy,
        application,
        state: Resumable::new(rand::random()),
        route,
        progress,
        next_progress: None,
        is_gone: false,
        window: ReceiveWindow::default(),
        send_queue: SendQueue::default(),
        bell,
        link: None,
        last_leader: None,
        backoff: Backoff::default(),
        dial_at: Instant::now(),
        answer_timeout: ANSWER_TIMEOUT,
        dialed_at: Instant::now(),
        waiting_since: None,
        was_paused: false,
        is_quick: [false; 2],
    };
    let Err(close) = connection.run();
    connection.link = None;
    if connection.is_evicted() {
        // Thousands of threads may wait for the next locks, so the buffers go first.
        connection.state = Resumable::default();
        proxy.charge(application, 0);
        proxy.note_close(&Close::Memory);
    } else {
        proxy.note_close(&close);
    }
    // Ignore errors: the application may have disconnected.
    let _ = connection.finish();
    drop(connection);
    proxy.charge(application, 0);
}

struct ProxiedConnection<'a> {
    proxy: &'a Proxy,
    application: &'a Application,
    state: Resumable,
    route: Route,
    progress: Arc<Progress>,
    /// Replaces `progress` after an outage, once a leader has shown that it has the connection's log.
    next_progress: Option<Arc<Progress>>,
    /// Whether the application has closed both sides. Its input still runs, and its replies are dropped.
    is_gone: bool,
    /// Both are for the application's socket.
    window: ReceiveWindow,
    send_queue: SendQueue,
    bell: BellListener,
    link: Option<Link>,
    /// The cluster and the term of the last attachment.
    last_leader: Option<(u128, u64)>,
    backoff: Backoff,
    dial_at: Instant,
    answer_timeout: Duration,
    /// When the link was opened.
    dialed_at: Instant,
    /// Since when the connection waits to be attached, or to advance after a pause.
    waiting_since: Option<Instant>,
    was_paused: bool,
    /// For each [`Side`]: whether its last turn has taken less than half of [`TURN_TIME`].
    is_quick: [bool; 2],
}

impl ProxiedConnection<'_> {
    fn run(&mut self) -> Result<Infallible, Close> {
        self.application.socket.set_read_timeout(Some(TURN_TIME)).map_err(|_| Close::Application)?;
        loop {
            self.follow_route()?;
            match &self.route.target {
                Target::Outage if !self.state.outlasts_outage() => return Err(Close::NoLeader),
                Target::Plain(_) if self.last_leader.is_some() => return Err(Close::OldCluster),
                Target::Plain(address) => return self.relay(&address.clone()),
                Target::Unknown if self.link.is_none() => self.state.note_lost_leader(),
                Target::Leader(_) | Target::Unknown | Target::Outage => {}
            }
            if self.route.drain != Drain::Off {
                self.drain()?;
            }
            if self.state.must_seek_hang_up() {
                self.seek_hang_up()?;
            }
            self.send()?;
            let mut wake_at = self.follow_pause()?;
            if self.link.is_some() && !self.state.is_welcome() {
                if self.dialed_at.elapsed() >= self.answer_timeout {
                    self.give_up(self.dialed_at)?;
                    continue;
                }
                wake_at = Some(self.dialed_at + self.answer_timeout);
            }
            if self.link.is_none() && self.state.needs_attachment() {
                match self.route.target.clone() {
                    Target::Leader(address) if Instant::now() >= self.dial_at => {
                        self.attach(&address, wake_at)?;
                        continue;
                    }
                    Target::Leader(_) => wake_at = Some(self.dial_at),
                    _ => {}
                }
            }
            self.charge()?;
            self.receive(wake_at)?;
            // A reply that the socket takes needs no memory, and an eviction would lose its job.
            self.deliver_released();
            self.charge()?;
        }
    }

    /// Fails if the connection is evicted. Its input must then not run any more, since the library may send it again.
    fn charge(&self) -> Result<(), Close> {
        self.charge_with(0)
    }

    fn charge_with(&self, expected_bytes: usize) -> Result<(), Close> {
        let bytes = self.state.memory() + self.link.as_ref().map_or(0, Link::memory);
        let job_bytes = self.link.as_ref().map_or(0, |link| self.state.arriving_job_memory(&link.received));
        self.proxy.charge_sparing_job(self.application, bytes + expected_bytes, job_bytes);
        if self.is_evicted() { Err(Close::Memory) } else { Ok(()) }
    }

    fn is_evicted(&self) -> bool {
        self.application.is_evicted.load(SeqCst)
    }

    /// Reads the input that the sockets hold, since a hang-up arrives only after that input.
    fn seek_hang_up(&mut self) -> Result<(), Close> {
        let deadline = Instant::now() + SEEK_TIME;
        // After a hang-up, the socket holds all the input that is left.
        while self.state.must_seek_hang_up() && (self.proxy.has_memory_to_spare() || self.application.has_hung_up()) {
            let time_left = deadline.saturating_duration_since(Instant::now());
            let [has_input] = sleep([poll_entry(&self.application.socket, true, false)], Some(time_left));
            if !has_input {
                break;
            }
            self.receive_input(RecvFlags::DONTWAIT)?;
            self.charge()?;
        }
        Ok(())
    }

    fn drain(&mut self) -> Result<(), Close> {
        if self.state.takes_input() {
            self.receive_input(RecvFlags::DONTWAIT)?;
        }
        match &mut self.link {
            Some(link) => self.state.drain(self.route.drain, link.unsent.tail()),
            None => self.state.drain(self.route.drain, &mut Vec::new()),
        }
    }

    fn follow_route(&mut self) -> Result<(), Close> {
        if !self.bell.has_rung() {
            return Ok(());
        }
        self.bell.listen(&self.proxy.bell);
        let (route, progress) = self.proxy.look(|view| (view.route.clone(), Arc::clone(&view.progress)));
        let before = std::mem::replace(&mut self.route, route);
        let had_outage = self.route.outages != before.outages;
        if had_outage {
            if !self.state.outlasts_outage() {
                return Err(Close::NoLeader);
            }
            self.next_progress = Some(progress);
        }
        if (had_outage || self.route.term != before.term) && self.link.is_some() {
            self.state.note_lost_leader();
            self.detach()?;
        }
        self.backoff = Backoff::default();
        self.dial_at = Instant::now();
        Ok(())
    }

    /// Measures a pause. Returns until when a leader must have taken the connection on.
    fn follow_pause(&mut self) -> Result<Option<Instant>, Close> {
        self.was_paused |= self.state.is_paused();
        if self.state.needs_attachment() && !self.state.is_attached() {
            let deadline = *self.waiting_since.get_or_insert_with(Instant::now) + self.proxy.settings.patience;
            if self.state.outlasts_outage() {
                return Ok(None);
            }
            let close = if self.route.target == Target::Unknown { Close::NoLeader } else { Close::NoResumption };
            return if Instant::now() < deadline { Ok(Some(deadline)) } else { Err(close) };
        }
        self.end_pause();
        Ok(None)
    }

    fn end_pause(&mut self) {
        if let Some(since) = self.waiting_since.take_if(|_| !self.state.is_paused()) {
            if self.was_paused {
                self.proxy.pauses.observe(since.elapsed());
            }
            self.was_paused = false;
            self.answer_timeout = ANSWER_TIMEOUT;
            self.backoff = Backoff::default();
        }
    }

    fn attach(&mut self, address: &NodeAddress, deadline: Option<Instant>) -> Result<(), Close> {
        let cluster = self.route.cluster.expect("a leader has named its cluster");
        if self.last_leader.is_some_and(|(known, term)| known != cluster || term > self.route.term) {
            return Err(Close::Leader(OTHER_LOG.to_owned()));
        }
        let is_wanted =
            || !self.bell.has_rung() && !self.is_evicted() && deadline.is_none_or(|deadline| Instant::now() < deadline);
        let began = Instant::now();
        let mut link = match self.proxy.dial(address, self.answer_timeout, &is_wanted) {
            Ok(link) => link,
            Err(error) => {
                if is_wanted() {
                    log::debug!("cannot reach the leader at {}: {}", address.name, describe(&error));
                    self.proxy.reach.doubt_leader();
                    self.refuse_if_rejected()?;
                }
                return self.give_up(began);
            }
        };
        self.dialed_at = Instant::now();
        self.proxy.look(|view| self.state.forget_surviving_leaders(view));
        self.state.attach(cluster, self.route.term, &self.proxy.settings.name, link.unsent.tail())?;
        self.last_leader = Some((cluster, self.route.term));
        self.link = Some(link);
        Ok(())
    }

    /// Gives a new connection the reason why the leader rejects it. Others have state, and go on waiting.
    fn refuse_if_rejected(&self) -> Result<(), Close> {
        let failure = self.proxy.reach.failure_of(&self.route).filter(|failure| failure.is_lasting);
        let Some(failure) = failure.filter(|_| self.state.is_new()) else { return Ok(()) };
        // Ignore errors: the application may have disconnected.
        let _ = self.deliver(format!("-ERR {}\r\n", failure.problem.replace(['\r', '\n'], " ")).as_bytes());
        Err(Close::Leader(failure.problem))
    }

    /// Ends an attempt to attach that has had no answer `since` then.
    fn give_up(&mut self, since: Instant) -> Result<(), Close> {
        if since.elapsed() >= self.answer_timeout {
            self.answer_timeout = self.proxy.settings.patience.min(2 * self.answer_timeout);
        }
        self.detach()
    }

    fn detach(&mut self) -> Result<(), Close> {
        if self.state.is_attached() {
            self.end_pause();
        }
        self.link = None;
        self.dial_at = Instant::now() + self.backoff.next_pause();
        self.state.detach()
    }

    fn send(&mut self) -> Result<(), Close> {
        if let Some(progress) = self.next_progress.take_if(|_| self.state.is_attached()) {
            self.progress = progress;
        }
        // A recent floor keeps the search of the next leader short.
        let committed = self.progress.committed.fetch_max(self.state.floor(), SeqCst);
        self.deliver_released();
        let Some(link) = &mut self.link else { return self.state.pass_input(committed, &mut Vec::new()) };
        self.state.pass_input(committed, link.unsent.tail())?;
        // Ignore errors: the next receives show the leader's last frames, and then the end of the link.
        let _ = link.send();
        Ok(())
    }

    fn deliver_released(&mut self) {
        let delivered = self.deliver(self.state.released()).unwrap_or(self.state.released().len());
        self.state.note_delivered(delivered);
    }

    /// Sends the application as much as its socket takes.
    fn deliver(&self, bytes: &[u8]) -> Result<usize, Close> {
        if bytes.is_empty() {
            return Ok(0);
        }
        let socket = &self.application.socket;
        let send = |piece: &[u8]| NonBlocking(socket).write(piece).map(|taken| (taken, taken));
        self.send_queue.offer(socket, bytes, send).map(|(taken, _)| taken).map_err(|_| Close::Application)
    }

    /// Sleeps until something happens. If it is the turn of a quick side, a plain receive saves the poll.
    fn receive(&mut self, wake_at: Option<Instant>) -> Result<(), Close> {
        let is_calm = wake_at.is_none() && self.route.drain == Drain::Off;
        let has_sent_all = self.link.as_ref().is_some_and(|link| !link.has_unsent());
        let Some(side) = self.state.turn().filter(|_| is_calm && has_sent_all) else { return self.poll(wake_at) };
        let began = Instant::now();
        match side {
            _ if !self.is_quick[side as usize] => self.poll(wake_at)?,
            Side::Application => self.receive_input(RecvFlags::empty())?,
            Side::Leader => self.receive_frames(RecvFlags::empty())?,
        }
        self.is_quick[side as usize] = began.elapsed() < TURN_TIME / 2;
        Ok(())
    }

    fn poll(&mut self, wake_at: Option<Instant>) -> Result<(), Close> {
        let application =
            poll_entry(&self.application.socket, self.state.takes_input(), !self.state.released().is_empty());
        // A closed socket would always be ready.
        let application = if self.is_gone { self.bell.poll_entry(&application) } else { application };
        let leader = self.link.as_ref().map_or(application.clone(), |link| link.poll_entry(self.state.takes_frames()));
        let limit = wake_at.map(|time| time.saturating_duration_since(Instant::now()));
        let [_, has_input, has_frames] = sleep([self.bell.poll_entry(&application), application, leader], limit);
        if has_input || self.is_gone {
            self.receive_input(RecvFlags::DONTWAIT)?;
        }
        if has_frames { self.receive_frames(RecvFlags::DONTWAIT) } else { Ok(()) }
    }

    fn receive_frames(&mut self, flags: RecvFlags) -> Result<(), Close> {
        let Some(link) = &mut self.link else { return Ok(()) };
        let received = link.receive(flags);
        let is_refused = self.state.is_new() && link.received.bytes().starts_with(NO_SLOT);
        if is_refused && self.proxy.look(ClusterView::has_direct_leader) {
            // Ignore errors: the application may have disconnected.
            let _ = self.deliver(NO_SLOT);
            return Err(Close::Leader(FULL_LEADER.to_owned()));
        }
        self.state.may_hold_output = self.proxy.has_memory_for_output();
        loop {
            match read_frame(link.received.bytes()) {
                Ok(Some((kind, payload))) => {
                    self.state.receive(kind, payload, link.unsent.tail())?;
                    link.received.consume(HEADER_BYTES + payload.len());
                }
                Ok(None) if received.is_ok() => {
                    self.progress.is_served.store(true, SeqCst);
                    return Ok(());
                }
                // A node without a free slot answers in RESP.
                Ok(None) | Err(_) => return self.detach(),
            }
        }
    }

    /// Takes up to a batch, so that the commands of a pipeline share a commit.
    fn receive_input(&mut self, flags: RecvFlags) -> Result<(), Close> {
        let bytes_max = self.proxy.read_ahead_bytes();
        if bytes_max == 0 {
            // A connection that would outgrow its share must end before its buffer doubles.
            self.charge_with(BUFFER_BYTES_MIN)?;
        }
        let input = self.state.input.tail();
        match receive_into(&self.application.socket, &mut self.window, input, flags, bytes_max) {
            _ if self.application.is_evicted.load(SeqCst) => return Err(Close::Memory),
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::UnexpectedEof && !self.state.has_hung_up => {
                self.state.has_hung_up = true
            }
            Err(_) => {
                self.state.has_hung_up = true;
                self.is_gone = true;
            }
        }
        Ok(())
    }

    /// Passes the bytes of both sides on unchanged, until the node closes the connection.
    fn relay(&mut self, address: &NodeAddress) -> Result<Infallible, Close> {
        self.application.is_relayed.store(true, SeqCst);
        let mut link = self.proxy.dial(address, SILENCE_MAX, &|| true).map_err(|_| Close::OldCluster)?;
        link.allow_backpressure().map_err(|_| Close::OldCluster)?;
        let mut is_open = true;
        while is_open && !self.is_gone {
            if !link.has_unsent() {
                std::mem::swap(&mut link.unsent, &mut self.state.input);
            }
            // Ignore errors: the next receives show the node's last replies, and then the end of the link.
            let _ = link.send();
            if self.state.has_hung_up && self.state.input.is_empty() && !link.has_unsent() {
                let _ = link.socket.shutdown(Shutdown::Write);
            }
            let delivered = self.deliver(link.received.bytes())?;
            link.received.consume(delivered);
            self.proxy.charge(self.application, self.state.memory() + link.memory());
            let application = poll_entry(&self.application.socket, self.state.takes_input(), !link.received.is_empty());
            let node = poll_entry(
                &link.socket,
                link.received.len() < PAYLOAD_BYTES_MAX,
                link.has_unsent() || !self.state.input.is_empty(),
            );
            let [has_input, has_replies] = sleep([application, node], None);
            if has_input {
                self.receive_input(RecvFlags::DONTWAIT)?;
            }
            if has_replies {
                is_open = link.receive(RecvFlags::DONTWAIT).is_ok();
            }
        }
        let is_delivered = self.deliver_last(link.received.bytes()).is_ok();
        Err(if is_delivered && !self.state.has_hung_up { Close::OldCluster } else { Close::Application })
    }

    fn deliver_last(&self, bytes: &[u8]) -> io::Result<()> {
        WithDeadline::new(&self.application.socket, self.proxy.settings.patience).write_all(bytes)
    }

    fn finish(&self) -> io::Result<()> {
        self.deliver_last(self.state.released())?;
        self.application.socket.shutdown(Shutdown::Write)?;
        io::copy(&mut WithDeadline::new(&self.application.socket, LINGER_TIME), &mut io::sink()).map(drop)
    }
}
