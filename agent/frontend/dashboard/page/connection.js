// The WebSocket to the dashboard. It connects again whenever it is lost. The messages are described in ../src/protocol.rs.

const LOGIN_REFUSED = 4001;
/** The server sends something every three seconds. */
const SILENCE_MS = 10_000;
const MAX_PAUSE_MS = 3000;

const handlers = new EventTarget();
let socket, timer;
let pauseMs = 0;

/** Listens to a type of reply, or to `open`, `lost` and `refused`. */
export const on = (type, handle) => handlers.addEventListener(type, (event) => handle(event.detail));

const emit = (type, detail) => handlers.dispatchEvent(new CustomEvent(type, { detail }));

/** Sends a request. Returns false if there is no connection. */
export function send(request) {
  const isOpen = socket?.readyState === WebSocket.OPEN;
  if (isOpen) socket.send(JSON.stringify(request));
  return isOpen;
}

export function connect(token) {
  disconnect();
  const lose = ({ code, reason } = {}) => {
    disconnect();
    if (code === LOGIN_REFUSED) return emit("refused", reason);
    emit("lost", reason);
    pauseMs = Math.min(2 * pauseMs + 200, MAX_PAUSE_MS);
    timer = setTimeout(connect, pauseMs, token);
  };
  socket = new WebSocket(new URL("socket", location.href.replace(/^http/, "ws")));
  timer = setTimeout(lose, SILENCE_MS);
  socket.onclose = lose;
  socket.onopen = () => {
    socket.send(token);
    emit("open");
  };
  socket.onmessage = ({ data }) => {
    clearTimeout(timer);
    timer = setTimeout(lose, SILENCE_MS);
    pauseMs = 0;
    const reply = JSON.parse(data);
    emit(reply.type, reply);
  };
}

function disconnect() {
  clearTimeout(timer);
  if (!socket) return;
  socket.onclose = socket.onopen = socket.onmessage = null;
  socket.close();
  socket = undefined;
}
