/**
 * Looks up host names for all connections of this process, so that names whose lookups hang delay nothing
 * else. `dns.lookup` blocks one of the four threads that also sync files, cannot be cancelled, and runs at
 * most two lookups at a time. So two dead names would be enough to stop all dialling. Three rules prevent
 * that:
 * 1. A name has one lookup in flight.
 * 2. If that lookup is slow, or the name server fails, callers get the name's last good addresses.
 * 3. This process runs one lookup at a time. While that one hangs, each other one runs in a child process.
 */
import { execFile } from 'node:child_process'
import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'
import { basename } from 'node:path'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { forgetOldest } from '../protocol/forget-oldest.ts'

type Addresses = readonly LookupAddress[]

/** A lookup that takes longer than this counts as hanging. */
const SLOW_MS = 250
const REMEMBERED_NAMES_MAX = 1000

interface Lookup {
  readonly result: Promise<Addresses>
  readonly beganMs: number
}

const inFlight = new Map<string, Lookup>()
const lastGood = new Map<string, Addresses>()
/** The lookup that runs in this process. */
let running: Lookup | null = null

/** The `lookup` option of `net.connect` and its relatives. */
export const lookupForSocket: LookupFunction = (host, options, done) => {
  lookUpName(host, options).then(
    (addresses) => {
      if (options.all === true) done(null, [...addresses])
      else done(null, addresses[0]?.address ?? '', addresses[0]?.family)
    },
    (error) => done(error, ''),
  )
}

/** Returns the addresses of a name, as `dns.lookup` with `all` does, and fails as it does. */
export async function lookUpName(host: string, { hints = 0 }: LookupOptions = {}): Promise<Addresses> {
  const lookup = inFlight.get(host) ?? begin(host, hints)
  if (await endsInTime(lookup)) return lookup.result
  return lastGood.get(host) ?? lookup.result
}

/** Whether a connection's source address belongs to this host, as far as earlier lookups have shown. */
export function isAddressOfHost({ address, host }: { address: string; host: string }): boolean {
  const unmapped = address.replace(/^::ffff:/, '')
  return host === unmapped || (lastGood.get(host)?.some((known) => known.address === unmapped) ?? false)
}

/** Starts a lookup. If the name server fails, its result is the name's last good addresses, if any. */
function begin(host: string, hints: number): Lookup {
  const result = lookUpHereOrInChild(host, hints)
    .then((addresses) => remember(host, addresses))
    .catch((error: NodeJS.ErrnoException) => {
      // Forget a name that no longer exists, because its address may belong to another machine by now.
      if (error.code === 'ENOTFOUND') lastGood.delete(host)
      return lastGood.get(host) ?? Promise.reject(error)
    })
    .finally(() => inFlight.delete(host))
  const lookup = { result, beganMs: performance.now() }
  inFlight.set(host, lookup)
  return lookup
}

function remember(host: string, addresses: Addresses): Addresses {
  lastGood.delete(host)
  lastGood.set(host, addresses)
  forgetOldest(lastGood, REMEMBERED_NAMES_MAX)
  return addresses
}

/** Resolves with true when a lookup has ended, or with false when it counts as hanging. */
function endsInTime({ result, beganMs }: Lookup): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, Math.max(0, beganMs + SLOW_MS - performance.now()), false)
    const onEnded = () => {
      clearTimeout(timer)
      resolve(true)
    }
    result.then(onEnded, onEnded)
  })
}

async function lookUpHereOrInChild(host: string, hints: number): Promise<Addresses> {
  // Wait until no other lookup runs in this process, unless one hangs.
  while (running !== null) {
    const other: Lookup = running
    const hangs = !(await endsInTime(other)) && running === other
    if (hangs) return (await lookUpInChild(host, hints)) ?? lookUpHere(host, hints)
  }
  const result = lookUpHere(host, hints).finally(() => {
    running = null
  })
  running = { result, beganMs: performance.now() }
  return result
}

const lookUpHere = (host: string, hints: number): Promise<Addresses> =>
  new Promise((resolve, reject) =>
    dns.lookup(host, { all: true, hints }, (error, found) => (error ? reject(error) : resolve(found))),
  )

type ChildAnswer = { readonly found: Addresses } | { readonly code: string }

const CHILD_SCRIPT = `const [host, hints] = JSON.parse(process.argv[1])
dns.lookup(host, { all: true, hints }, (error, found) => console.log(JSON.stringify(error ? { code: error.code } : { found })))`

/** Looks a name up in a child process. Returns null if none can run, as when Node.js is embedded. */
async function lookUpInChild(host: string, hints: number): Promise<Addresses | null> {
  if (!/^node(js)?[\d.]*(\.exe)?$/.test(basename(process.execPath))) return null
  const answer = await new Promise<string>((resolve) => {
    // The application's options could load its agents, or open its debugger's port, a second time.
    const env = { ...process.env, NODE_OPTIONS: '' }
    execFile(process.execPath, ['-e', CHILD_SCRIPT, JSON.stringify([host, hints])], { env }, (_, text) =>
      resolve(text),
    )
  })
    .then((text) => JSON.parse(text) as ChildAnswer)
    .catch(() => null)
  if (answer === null) return null
  if ('found' in answer) return answer.found
  throw Object.assign(new Error(`getaddrinfo ${answer.code} ${host}`), { code: answer.code, hostname: host })
}
