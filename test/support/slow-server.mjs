/**
 * Slows down the disk and the links of a data server, and shifts its clock, from inside its process.
 * `MemberFaults` has Node.js load this file first, and writes the delays to the file `$MEMBER_FAULTS`.
 * It delays the syncs that go through `node:fs`, but not those that LMDB makes itself.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'

const LOOK_MS = 10
const name = process.argv[process.argv.indexOf('--id') + 1]
const readDelays = () =>
  JSON.parse(fs.readFileSync(process.env.MEMBER_FAULTS, 'utf8'))[name] ?? { syncMs: 0, linkMs: {} }
let delays = readDelays()

/** Calls `run` once the delay has passed. The delay may change meanwhile, which ends a hang or a cut. */
function after(sinceMs, delayMs, run) {
  const leftMs = sinceMs + delayMs() - performance.now()
  if (leftMs <= 0) run()
  else setTimeout(after, Math.min(leftMs, LOOK_MS), sinceMs, delayMs, run)
}

function slowSyncs() {
  const nothing = new Int32Array(new SharedArrayBuffer(4))
  for (const call of ['fsync', 'fdatasync']) {
    const [real, realSync] = [fs[call], fs[`${call}Sync`]]
    const syncMs = () => delays.syncMs
    fs[call] = (fd, done) => after(performance.now(), syncMs, () => real(fd, done))
    // A sync on the main thread blocks it, as on a real disk.
    fs[`${call}Sync`] = (fd) => {
      for (const sinceMs = performance.now(); performance.now() < sinceMs + syncMs(); delays = readDelays())
        Atomics.wait(nothing, 0, 0, LOOK_MS)
      realSync(fd)
    }
  }
}

/** A server sends to another server only on a connection that it has opened, so only those are delayed. */
function slowLinks() {
  const { connect } = net
  net.connect = (options) => {
    const socket = connect(options)
    const write = socket.write.bind(socket)
    const linkMs = () => (socket.destroyed ? 0 : (delays.linkMs[options.port] ?? 0))
    const held = []
    const sendFirst = () => {
      const { bytes } = held.shift()
      if (socket.writable) write(bytes)
      if (held.length > 0) setImmediate(after, held[0].sinceMs, linkMs, sendFirst)
    }
    socket.write = (bytes, ...rest) => {
      if (held.length === 0 && linkMs() === 0) return write(bytes, ...rest)
      held.push({ sinceMs: performance.now(), bytes: Buffer.from(bytes) })
      if (held.length === 1) after(held[0].sinceMs, linkMs, sendFirst)
      return true
    }
    return socket
  }
}

if (process.argv.includes('server')) {
  setInterval(() => {
    delays = readDelays()
  }, 5 * LOOK_MS).unref()
  const { now } = Date
  Date.now = () => now() + (delays.clockMs ?? 0)
  slowSyncs()
  slowLinks()
  syncBuiltinESMExports()
}
