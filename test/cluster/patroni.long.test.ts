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

const TEST_TIMEOUT_MS = 480_000
const ROLE_CHANGE_TIMEOUT_MS = 90_000
/** The freeze and the outage are shorter than the 30 s for which Patroni's leader lock lasts. */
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

    // From here on, each node keeps trying to write. `writes` says whether it succeeds now, and
    // `doubleWrites` lists the writes that one node accepted while the other one was writable, too.
    console.log(`the primary’s daemon is frozen for ${FREEZE_MS} ms`)
    one.signalDaemon('SIGSTOP')
    await sleep(FREEZE_MS)
    one.signalDaemon('SIGCONT')
    await sleep(OBSERVE_MS)
    expect(doubleWrites(nodes)).toEqual([])

    console.log(`the primary’s daemon is killed, and started again after ${OUTAGE_MS} ms`)
    // `first` is the primary until its machine is cut off. Then `second` takes over.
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

/** Waits until the node is a replica and is connected to its primary. */
const untilReplicating = (node: PatroniNode) =>
  until(
    `${node.name} replicates`,
    async () =>
      (await node
        .ask("select count(*) from pg_stat_wal_receiver where status = 'streaming'")
        .catch(() => '')) === '1',
    ROLE_CHANGE_TIMEOUT_MS,
  )

test('Patroni never has two primaries when a daemon freezes or dies, or a machine is cut off or dies', {
  timeout: TEST_TIMEOUT_MS,
}, ({ skip }) => {
  const missing = missingForPatroni()
  if (missing !== null) return skip(missing)
  return withCoordinators(({ cluster }) =>
    runFaults(cluster.coordinators.map(({ name }) => cluster.port(name))),
  )
})

test('patronictl makes another node the primary, over TLS', { timeout: TEST_TIMEOUT_MS }, async ({
  skip,
}) => {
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
    for (const { candidate, primary } of [
      { candidate: two, primary: one },
      { candidate: one, primary: two },
    ]) {
      expect(await candidate.takeOver()).toContain(`Successfully switched over to "${candidate.name}"`)
      await untilReplicating(primary)
    }
  } finally {
    for (const node of nodes) await node.end()
    await ensemble.stop()
    tls.close()
    authority.remove()
    await rm(directory, { recursive: true, force: true })
  }
})
