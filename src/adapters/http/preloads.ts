/**
 * Node.js and Python load these before the server. Where the server may not have the TCP port that it binds, they put a
 * unix socket in its place. That holds for all ports if the network is shared, so that a server with a fixed port runs
 * many times on one machine and nobody else reaches it. It also holds where the adapter has no remote address to
 * connect from. Otherwise it holds only for the privileged ports, and for addresses that the loopback does not have.
 * The server sees a client of such a socket at HP_PEER.
 *
 * They also turn off the timers that the languages' own HTTP servers keep for themselves. A timer might be a save, so the
 * adapter would have to run it (late-writes.ts, read-timers.ts).
 *
 * Requests go to HP_SOCKET. It takes the place of the port HP_PORT if that is set, and otherwise of the first one.
 * Each port is also noted in a file beside that socket, because only these languages can tell which came first.
 */
import { existsSync, readFileSync } from 'node:fs'
import { BYTECODE } from '../data.ts'
import { PYTHON_LISTINGS } from './copy-layout.ts'
import { NODE_GENERATORS } from './node-generators.ts'
import { SMALL_BODY_BYTES } from './unread-body.ts'

const OPENED = '.ports'
const LOOPBACK = JSON.stringify(['', '0.0.0.0', '127.0.0.1', '::', '::1', 'localhost', 'contract'])

/** Lists the ports that the server has opened, in that order. `path` is the socket in a port's place, or empty. */
export function readOpened(socketPath: string): { port: number; path: string }[] {
  const text = existsSync(socketPath + OPENED) ? readFileSync(socketPath + OPENED, 'utf8') : ''
  return Array.from(text.matchAll(/^(\d+) (.*)\n/gm), ([, port, path = '']) => ({ port: Number(port), path }))
}

const NODE = `
const { appendFileSync, existsSync } = require('node:fs')
const { Server } = require('node:net')
const listen = Server.prototype.listen
const { HP_SOCKET: first, HP_SWAP_BELOW: below, HP_PORT: wanted, HP_PEER: peer } = process.env
let count = 0
const note = (port, path) => appendFileSync(first + '${OPENED}', port + ' ' + path + '\\n')
// Node.js closes the connection right after the response, even if the program is still reading the body.
function closeAfterBody(request, response) {
  if (!(request.headers['content-length'] > ${SMALL_BODY_BYTES})) return
  const { socket } = request
  const close = socket.destroySoon.bind(socket)
  socket.destroySoon = () => request.complete || response.statusCode >= 400 ? close() : request.once('end', close)
}
Server.prototype.listen = function (...args) {
  const port = Number((typeof args[0] === 'object' && args[0] !== null ? args[0].port : args[0]) ?? Number.NaN)
  const isAnyPort = args[0] === undefined || typeof args[0] === 'function'
  if (!first || (Number.isNaN(port) && !isAnyPort)) return listen.apply(this, args)
  // The peer of a TCP socket would be spelled differently on machines with and without IPv6.
  this.prependListener('connection', (socket) => {
    const isOwn = socket.remoteAddress?.endsWith('127.0.0.1')
    Object.defineProperties(socket, { remoteAddress: { value: isOwn ? '127.0.0.1' : peer }, localAddress: { value: '127.0.0.1' } })
  })
  // The adapter drops the header Date, whose cache expires by a timer, and limits the time of each request itself.
  if ('connectionsCheckingInterval' in this) {
    this.connectionsCheckingInterval = 2 ** 31 - 1
    this.prependListener('request', (_, response) => { response.sendDate = false })
    this.prependListener('request', closeAfterBody)
  }
  const host = args[0]?.host ?? (typeof args[1] === 'string' ? args[1] : '')
  if ((port || 65535) >= Number(below) && ${LOOPBACK}.includes(host)) {
    if (port) note(port, '')
    else this.prependOnceListener('listening', () => note(this.address().port, ''))
    return listen.apply(this, args)
  }
  const isWanted = wanted ? port === Number(wanted) : count === 0
  const isFirst = isWanted && (require('node:cluster').isWorker || !existsSync(first))
  count++
  this.address = () => ({ address: '127.0.0.1', family: 'IPv4', port: port || 0 })
  const path = isFirst ? first : first + process.pid + '.' + count
  note(port || 0, path)
  return listen.call(this, path, ...args.filter((each) => typeof each === 'function'))
}
`

const PYTHON = `
import os, socket, sys

def stop_polling(Server):
    # serve_forever wakes twice a second to look at the flag that shutdown sets, as some programs do. A connection can wake it.
    serve, flag = Server.serve_forever, "_BaseServer__shutdown_request"
    is_stock = lambda method: getattr(method, "__module__", None) == "socketserver"
    is_stream = lambda self: isinstance(getattr(self, "socket", None), socket.socket) and self.socket.type == socket.SOCK_STREAM
    if not is_stock(serve):
        return

    def serve_forever(self, poll_interval=0.5):
        is_plain = is_stock(self.service_actions) and self.service_actions.__qualname__ == "BaseServer.service_actions"
        return serve(self, None if is_plain and is_stream(self) else poll_interval)

    def set_flag(self, value):
        vars(self)[flag] = value
        if not value or not is_stream(self):
            return
        try:
            name = socket.SocketType.getsockname(self.socket)
            with socket.socket(self.socket.family if isinstance(name, tuple) else socket.AF_UNIX) as bell:
                bell.settimeout(1)
                bell.connect(name)
        except OSError:
            pass

    Server.serve_forever = serve_forever
    setattr(Server, flag, property(lambda self: vars(self)[flag], set_flag))

def redirect(Socket=socket.socket, Raw=socket.socket.__base__):
    first, below, port = os.environ["HP_SOCKET"], int(os.environ["HP_SWAP_BELOW"]), os.environ.get("HP_PORT")
    is_ip = lambda self: self.family in (socket.AF_INET, socket.AF_INET6) and self.type == socket.SOCK_STREAM
    is_moved = lambda self: is_ip(self) and not isinstance(Raw.getsockname(self), tuple)
    address = ("127.0.0.1", int(os.environ["PORT"]))
    caller = (os.environ["HP_PEER"], address[1])
    swapped = {}

    def bind(self, wanted):
        if not is_ip(self) or ((wanted[1] or 65535) >= below and wanted[0] in ${LOOPBACK}):
            return Raw.bind(self, wanted)
        is_first = (not port or wanted[1] == int(port)) and not os.path.exists(first)
        with Socket(socket.AF_UNIX) as other:
            Raw.bind(other, first if is_first else "%s%d.%s" % (first, os.getpid(), os.urandom(4).hex()))
            swapped[Raw.getsockname(other)] = wanted[1]
            os.set_blocking(other.fileno(), os.get_blocking(self.fileno()))
            os.dup2(other.fileno(), self.fileno(), self.get_inheritable())

    def listen(self, *backlog):
        if "socketserver" in sys.modules:
            stop_polling(sys.modules["socketserver"].BaseServer)
        name = Raw.getsockname(self) if is_ip(self) else None
        if isinstance(name, tuple) or name in swapped:
            with open(first + "${OPENED}", "a") as file:
                file.write("%d %s\\n" % ((swapped[name], name) if name in swapped else (name[1], "")))
        return Raw.listen(self, *backlog)

    def accept(self, accept=Socket.accept):
        connection, peer = accept(self)
        return connection, caller if is_moved(self) else peer

    # http.server asks for the name of its own address, which can take half a minute on a Mac.
    socket.getfqdn = lambda name="", usual=socket.getfqdn: "localhost" if name == address[0] else usual(name)
    Socket.bind, Socket.listen, Socket.accept = bind, listen, accept
    Socket.getsockname = lambda self: address if is_moved(self) else Raw.getsockname(self)
    Socket.getpeername = lambda self: caller if is_moved(self) else Raw.getpeername(self)
    Socket.setsockopt = lambda self, *option: None if is_moved(self) else Raw.setsockopt(self, *option)

redirect()
`

/** Python looks for bytecode only beside a source, or below one prefix that would hide that of its own library. */
export const PYTHON_BYTECODE = `
def use_bytecode():
    import os, sys
    loaders = sys.modules["_frozen_importlib_external"]
    usual = loaders.cache_from_source
    # The adapter puts the program's folder last. A script's folder is known by its real path.
    folder = os.environ.get("PYTHONPATH", "").split(":")[-1]
    roots = (folder + "/", os.path.realpath(folder) + "/")

    def cache_from_source(path, *args, **options):
        for root in roots:
            if isinstance(path, str) and path.startswith(root):
                made = "%s${BYTECODE}/%s.%s.pyc" % (root, path[len(root):-3], sys.implementation.cache_tag)
                if os.path.exists(made):
                    return made
        return usual(path, *args, **options)

    if not sys.flags.optimize and os.path.isdir(folder + "/${BYTECODE}"):
        loaders.cache_from_source = cache_from_source

use_bytecode()
`

/** By file name. Python imports a module of this name by itself. */
export const PRELOADS = {
  'preload.cjs': NODE + NODE_GENERATORS,
  'sitecustomize.py': PYTHON + PYTHON_BYTECODE + PYTHON_LISTINGS
}
