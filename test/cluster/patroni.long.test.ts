/**
 * Runs Patroni, with its own timeouts, on our coordinators. PostgreSQL must never have two primaries.
 *
 * A node here is Patroni's: a PostgreSQL server, and the Patroni daemon that controls it.
 */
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
    // The freeze may have swapped the roles, so the nodes are named by the roles that they have now.
    const [oldPrimary, oldStandby] = one.writes ? [one, two] : [two, one]
    await oldPrimary.killDaemon()
    await sleep(OUTAGE_MS)
    await oldPrimary.startDaemon()
    await sleep(OBSERVE_MS)
    expect(doubleWrites(nodes)).toEqual([])
    await untilReplicating(oldStandby)

    console.log('the primary’s machine is cut off')
    oldPrimary.isCutOff = true
    await until('the old standby is the primary', () => oldStandby.writes, ROLE_CHANGE_TIMEOUT_MS)
    await sleep(OUTAGE_MS)
    expect(doubleWrites(nodes)).toEqual([])
    expect(oldPrimary.writes).toBe(false)
    oldPrimary.isCutOff = false
    await untilReplicating(oldPrimary)

    console.log('the new primary’s machine loses its power')
    await oldStandby.killAll()
    await until('the old primary is the primary again', () => oldPrimary.writes, ROLE_CHANGE_TIMEOUT_MS)
    await oldStandby.startDaemon()
    await untilReplicating(oldStandby)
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

/** Waits until the node is a standby and is connected to its primary. */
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
    for (const { candidate, formerPrimary } of [
      { candidate: two, formerPrimary: one },
      { candidate: one, formerPrimary: two },
    ]) {
      expect(await candidate.takeOver()).toContain(`Successfully switched over to "${candidate.name}"`)
      await untilReplicating(formerPrimary)
    }
  } finally {
    for (const node of nodes) await node.end()
    await ensemble.stop()
    tls.close()
    authority.remove()
    await rm(directory, { recursive: true, force: true })
  }
})
