/** Runs Patroni, with its own timeouts, on our coordinators. PostgreSQL must never have two primaries. */
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { expect, test } from 'vitest'
import { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { Ensemble } from '../coordinator/process/ensemble.ts'
import { CertificateAuthority } from '../support/certificates.ts'
import { until } from '../support/cluster.ts'
import { withCoordinators } from '../support/coordinators.ts'
import { doubleWrites, missingForPatroni, type PatroniNode, startPatroni } from '../support/patroni.ts'

const STORY_MS = 480_000
const ROLE_CHANGE_TIMEOUT_MS = 90_000
const FREEZE_MS = 18_000
const OUTAGE_MS = 15_000
/** How long the test watches for a second primary after a daemon has returned. */
const OBSERVE_MS = 12_000

async function runFaults(coordinatorPorts: readonly number[]): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-patroni-'))
  const nodes = await startPatroni({ coordinatorPorts, directory, names: ['one', 'two'] })
  try {
    const [one, two] = nodes
    if (one === undefined || two === undefined) throw new RangeError('expected two nodes')
    await one.startDaemon()
    await until('one is the primary', () => isPrimary(one), ROLE_CHANGE_TIMEOUT_MS)
    await one.ask('create table beats (who text)')
    await two.startDaemon()
    await untilReplicating(two)

    console.log('the primary’s daemon sleeps for 18 s')
    one.signalDaemon('SIGSTOP')
    await sleep(FREEZE_MS)
    one.signalDaemon('SIGCONT')
    await sleep(OBSERVE_MS)
    expect(doubleWrites(nodes)).toEqual([])

    console.log('the primary’s daemon is killed, and started again after 15 s')
    const [first, second] = one.writes ? [one, two] : [two, one]
    await first.killDaemon()
    await sleep(OUTAGE_MS)
    await first.startDaemon()
    await sleep(OBSERVE_MS)
    expect(doubleWrites(nodes)).toEqual([])
    await untilReplicating(second)

    console.log('the primary’s machine is cut off')
    first.isCutOff = true
    await until('the other one is the primary', () => second.writes, ROLE_CHANGE_TIMEOUT_MS)
    await sleep(OUTAGE_MS)
    expect(doubleWrites(nodes)).toEqual([])
    expect(first.writes).toBe(false)
    first.isCutOff = false
    await untilReplicating(first)

    console.log('the primary’s machine loses its power')
    await second.killAll()
    await until('the first one is the primary again', () => first.writes, ROLE_CHANGE_TIMEOUT_MS)
    await second.startDaemon()
    await untilReplicating(second)
    expect(doubleWrites(nodes)).toEqual([])
  } finally {
    for (const node of nodes) await node.end()
    await rm(directory, { recursive: true, force: true })
  }
}

async function isPrimary(node: PatroniNode): Promise<boolean> {
  const inRecovery = await node.ask('select pg_is_in_recovery()').catch(() => null)
  return inRecovery === 'f' // PostgreSQL's text for false
}

/** Checks that the node is a replica and is connected to its primary. */
const untilReplicating = (node: PatroniNode) =>
  until(
    `${node.name} follows`,
    async () =>
      (await node
        .ask("select count(*) from pg_stat_wal_receiver where status = 'streaming'")
        .catch(() => '')) === '1',
    ROLE_CHANGE_TIMEOUT_MS,
  )

test('Patroni never has two primaries when a daemon freezes or dies, or a machine is cut off or dies', {
  timeout: STORY_MS,
}, ({ skip }) => {
  const missing = missingForPatroni()
  if (missing !== null) return skip(missing)
  return withCoordinators(({ cluster }) =>
    runFaults(cluster.coordinators.map(({ name }) => cluster.port(name))),
  )
})

test('patronictl makes another node the primary, over TLS', { timeout: STORY_MS }, async ({ skip }) => {
  const missing = missingForPatroni()
  if (missing !== null) return skip(missing)
  const authority = new CertificateAuthority()
  const files = { ...authority.sign('/CN=coordinator'), ca: authority.cert, mutual: false }
  const tls = new ProcessTlsCertificates(files, pino({ level: 'silent' }))
  const ensemble = await Ensemble.prepare(1, { tls, tickMs: 100 })
  const directory = mkdtempSync(join(tmpdir(), 'catenary-patroni-'))
  let nodes: readonly PatroniNode[] = []
  try {
    await ensemble.up(1)
    const coordinatorPorts = [ensemble.addressOf(1).port]
    nodes = await startPatroni({ coordinatorPorts, directory, names: ['one', 'two'], ca: authority.cert })
    const [one, two] = nodes
    if (one === undefined || two === undefined) throw new RangeError('expected two nodes')
    await one.startDaemon()
    await until('one is the primary', () => isPrimary(one), ROLE_CHANGE_TIMEOUT_MS)
    await two.startDaemon()
    await untilReplicating(two)
    for (const [next, last] of [
      [two, one],
      [one, two],
    ] as const) {
      expect(await next.takeOver()).toContain(`Successfully switched over to "${next.name}"`)
      await untilReplicating(last)
    }
  } finally {
    for (const node of nodes) await node.end()
    await ensemble.stop()
    tls.close()
    authority.remove()
    await rm(directory, { recursive: true, force: true })
  }
})
