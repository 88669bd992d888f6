/**
 * Implements `connect` with `waitForServers: false`. The client exists at once, and its engine starts when a
 * survey has found the cluster. So it chooses its cluster by the same rules as any other client.
 */
import type { ClusterMap } from '../protocol/cluster.ts'
import { StoreError } from '../protocol/errors.ts'
import { withJitter } from '../protocol/jitter.ts'
import { unsupportedFeatureMessage } from '../protocol/replication.ts'
import type { Address } from '../protocol/transport.ts'
import { awaitUnlessAborted } from './abort.ts'
import { badArgumentError } from './arguments.ts'
import { describePeer, toBootstrapPeer } from './bootstrap-peers.ts'
import type { ClientEngine } from './engine.ts'
import { Refusals } from './refusals.ts'
import { SharedTransport } from './shared-transport.ts'
import { mapsOfOneCluster, type OpenTransport, surveyAddresses } from './survey.ts'

interface ClusterSearch {
  readonly addresses: ReadonlyMap<string, Address>
  readonly clusterId: string | undefined
  /** The limit on one survey. */
  readonly timeoutMs: number
  readonly hasCache: boolean
}

/** The pause between two surveys. The transport has its own, longer backoff for dials and refused logins. */
const PAUSE_MS = 250

/** Opens the transport, and then looks for the cluster in the background until the engine is closed. */
export async function startInBackground(
  engine: ClientEngine,
  open: OpenTransport,
  search: ClusterSearch,
): Promise<void> {
  const { addresses, clusterId, timeoutMs } = search
  const shared = new SharedTransport(open)
  const transport = await shared.takeOver(engine.events)
  const noAnswer = `none of ${[...addresses.keys()].map(describePeer).join(', ')} has reported any chain yet`
  let timeout: { code: 'TIMEOUT'; message: string } = { code: 'TIMEOUT', message: noAnswer }
  const openForSurvey: OpenTransport = (events) =>
    shared.takeOver({
      ...events,
      onDown: (peer, reason) => {
        timeout = { code: 'TIMEOUT', message: `${noAnswer} (${reason})` }
        events.onDown(peer, reason)
      },
    })
  // A refusal stays valid until its server answers, because the transport may not dial in each survey.
  const refusals = new Refusals(addresses.keys())
  const signal = engine.closeSignal
  const options = { timeoutMs, signal, clusterId, refusals, leavesTransportOpen: true, unref: true }

  // Warn when `connect` would have given up. A cluster that starts a moment after the client is no problem.
  let warnAtMs = engine.loop.timers.nowMs() + timeoutMs - PAUSE_MS

  const searchUntilFound = async () => {
    for (;;) {
      const answers = await surveyAddresses(addresses, openForSurvey, options)
      signal.throwIfAborted()
      for (const address of answers.keys()) refusals.delete(toBootstrapPeer(address))
      const maps = chooseMaps(answers, search)
      if (Array.isArray(maps) && maps.some(({ chains }) => chains.length > 0)) {
        void shared.takeOver(engine.events)
        return void engine.start(transport, timeoutMs, { maps })
      }
      const failure = maps instanceof StoreError ? maps : (refusals.atTimeout ?? timeout)
      engine.delayStart(transport, failure)
      if (engine.loop.timers.nowMs() >= warnAtMs) {
        warnAtMs = Number.POSITIVE_INFINITY
        process.emitWarning(`connect: ${failure.message}; the client keeps trying`, 'CatenaryWarning')
      }
      const pause = new Promise<void>((resolve) => {
        engine.loop.timers.after(withJitter(PAUSE_MS, Math.random()), resolve).unref?.()
      })
      await awaitUnlessAborted(pause, signal)
    }
  }
  engine.delayStart(transport, timeout)
  searchUntilFound().catch((error: unknown) => {
    if (!signal.aborted) throw error // a bug
  })
}

/** Returns the maps that the client may use, or the error with which `connect` would have failed. */
function chooseMaps(
  answers: ReadonlyMap<string, ClusterMap>,
  { addresses, clusterId, hasCache }: ClusterSearch,
): ClusterMap[] | StoreError {
  try {
    const maps = mapsOfOneCluster(answers, clusterId)
    if (maps.length === 0 && answers.size === addresses.size)
      return new StoreError('OTHER_CLUSTER', `no server belongs to the cluster "${clusterId}"`)
    if (hasCache && maps.some(({ chains, delegates }) => chains.length > 0 && !delegates))
      return badArgumentError(`cache: ${unsupportedFeatureMessage('delegations')}`)
    return maps
  } catch (error) {
    if (error instanceof StoreError) return error
    throw error
  }
}
