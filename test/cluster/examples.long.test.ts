/**
 * Runs every example of README.md and of the runbooks in docs/operating/ as it is printed, on hosts
 * in network namespaces. test/support/examples.ts says how a page names the host of a command.
 *
 * Each section of the runbooks gets new hosts with the three nodes of the first example, unless
 * `INITIAL_CLUSTERS` says otherwise. Those first examples store "hello" under the key `greeting`. After each
 * example the cluster must be healthy and have that key, unless `SITUATIONS` marks the example as unfinished.
 *
 * A `Reader` acts like a person who reads the page: it follows an example, or types a command on a host.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { until } from '../support/cluster.ts'
import { type Example, exampleBelow, examplesOf, FIRST_HOST, HOSTS, RUNBOOKS } from '../support/examples.ts'
import { type Reader, withReader } from '../support/reader.ts'
import { followReadme } from '../support/readme.ts'

const TEST_OPTIONS = { timeout: 1_800_000 }
/** The host of the applications. It runs no node in the tests that use it for them. */
const CLIENT_HOST = '10.0.0.4'
const isRoot = process.platform === 'linux' && process.getuid?.() === 0
if (!isRoot) console.warn('the examples are not run, because only root on Linux may make network namespaces')

type Step = (reader: Reader) => Promise<unknown>

/** Makes a step that follows the examples below these texts of the runbooks. */
const follow =
  (...texts: string[]): Step =>
  async (reader) => {
    for (const text of texts) await reader.follow(exampleBelow(text))
  }

const noCluster: Step = async () => {}
const startThreeNodes = follow('## Three machines', '### Log in')
const startCoordinators = follow('**The secret.**', '**The coordinators.**')
const startLargeCluster = follow('**The secret.**', '**The coordinators.**', '**The data servers.**')

/** Starts the three nodes of the first example, and lets more join until there are `count`. */
async function startNodes(reader: Reader, count: number): Promise<void> {
  await startThreeNodes(reader)
  for (const host of HOSTS.slice(3, count))
    await reader.type(`catenary node --data ./data --host ${host} --join <token>`, host)
}

/** Kills all processes of these hosts at once. */
async function crash({ hosts }: Reader, ...addresses: string[]): Promise<void> {
  await Promise.all(addresses.map((host) => hosts.crash(host)))
}

/** The cluster with which a section begins, by the section's title. */
const INITIAL_CLUSTERS: Readonly<Record<string, Step>> = {
  'Three machines': noCluster,
  'Separate processes': noCluster,
  'Growing and shrinking': (reader) => startNodes(reader, 5),
  'Draining a node': (reader) => startNodes(reader, 4),
  'Replacing a coordinator': startLargeCluster,
  'All coordinators are lost': startLargeCluster,
  'Two or three sites': noCluster,
  'A chain is down': startLargeCluster,
  async 'Apache ZooKeeper as the ensemble'(reader) {
    // Our coordinators stand in for ZooKeeper, without their managers. Other tests use the real one.
    for (const host of HOSTS) await reader.type('export CATENARY_MANAGER=false', host)
    await startCoordinators(reader)
  },
}

/** Describes what must happen around an example, and what to expect from it. */
interface Situation {
  /** Causes the situation for which the example is written. */
  readonly before?: Step
  /** Does what the text tells the reader to do afterwards. */
  readonly after?: Step
  /** The example leaves the cluster incomplete, or the reader has not logged in yet. */
  readonly isUnfinished?: true
  /** The pattern that the example's output must match. */
  readonly prints?: RegExp
}

const putGreeting: Step = async (reader) => {
  await reader.untilHealthy()
  await reader.type('catenary put greeting hello')
}

/** Waits up to a minute until at least this many lines of `catenary health` contain the text. */
const untilHealthSays = (reader: Reader, text: string, { linesMin }: { linesMin: number }) => {
  const saysIt = `[ "$(catenary health | grep -c '${text}')" -ge ${linesMin} ]`
  return reader.type(`for _ in $(seq 60); do ${saysIt} && exit; sleep 1; done; false`)
}

/** Kills all processes, and deletes their data, the secret and the saved login. */
async function eraseCluster(reader: Reader): Promise<void> {
  await crash(reader, ...HOSTS)
  await reader.type('catenary logout')
  for (const host of HOSTS) await reader.type('rm -rf data n? coordinator-? cluster.secret .variables', host)
}

/**
 * Runs two applications against the node `at`: a native one with a fenced lock, and a Redis one, which must
 * be refused without TLS. Both count their runs in the store, and must print `runCount`.
 */
async function runApplications(reader: Reader, options: { at: string; runCount: number }): Promise<void> {
  const { at: address, runCount } = options
  expect(await reader.type(`node job.mjs ${address}`, CLIENT_HOST)).toBe(`${runCount}\n`)
  const redis = `REDISCLI_AUTH="$(cat app.password)" redis-cli -h ${address} --user app`
  expect(await reader.type(`${redis} --tls --cacert ca.pem incr runs`, CLIENT_HOST)).toBe(`${runCount}\n`)
  expect(await reader.type(`${redis} ping || true`, CLIENT_HOST)).not.toContain('PONG')
}

/** The examples that need more than a healthy cluster. Each key is a text that stands above its example. */
const SITUATIONS: Readonly<Record<string, Situation>> = {
  '## Three machines': { isUnfinished: true },
  // The example reads the greeting with two clients.
  'Give each application': { prints: /hellohello\n$/ },
  '## A machine fails': { before: ({ hosts }) => hosts.powerOff('10.0.0.3') },
  '## A disk was stolen': {
    before: (reader) => reader.type('cp data/ca.pem former.pem'),
    // The cluster must have a new CA.
    after: (reader) => reader.type('test -s former.pem && ! cmp data/ca.pem former.pem'),
    // The profile refuses the new CA until the next example logs in.
    isUnfinished: true,
  },
  '**The secret.**': { isUnfinished: true },
  '**The coordinators.**': { isUnfinished: true },
  '## Backup and restore': {
    async before(reader) {
      await reader.type('catenary settings --zookeeper-apps tls')
      for (const file of ['ca.pem', 'app.password']) await reader.type(`scp data/${file} ${CLIENT_HOST}:`)
      writeFileSync(join(reader.hosts.home(CLIENT_HOST), 'job.mjs'), FENCED_CLIENT)
      await runApplications(reader, { at: '10.0.0.1', runCount: 1 })
    },
  },
  '**To restore it,**': {
    before: eraseCluster,
    prints: /a restore opens no port.* --zookeeper-apps tls/,
    async after(reader) {
      await reader.type('catenary settings --zookeeper-apps tls')
      // The backup has the count of the first run.
      await runApplications(reader, { at: '10.0.0.2', runCount: 2 })
    },
  },
  '## Replacing a coordinator': {
    after: (reader) => reader.stop('catenary-coordinator@coordinator-3', '10.0.0.3'),
  },
  '## All nodes were set back': {
    async after(reader) {
      await putGreeting(reader)
      expect(await reader.type('catenary get greeting --json')).toMatch(/"version":\d{16}\b/)
    },
  },
  '### A majority is lost for good': {
    before: (reader) => crash(reader, '10.0.0.2', '10.0.0.3'),
    isUnfinished: true,
  },
  'To let n1 go on alone now': {
    async before(reader) {
      await untilHealthSays(reader, 'n1 goes on alone', { linesMin: 1 })
      reader.answer = 'c0' // the example asks for the chain's name as a confirmation
    },
    isUnfinished: true,
  },
  '## All coordinators are lost': {
    async before(reader) {
      await Promise.all(reader.running('catenary coordinator').map((job) => job.end('SIGKILL')))
      for (const host of HOSTS) await reader.type('rm -rf coordinator-?', host)
      await follow('**The coordinators.**')(reader)
    },
  },
  '## Two or three sites': { after: putGreeting },
  '### A site without the majority is lost': {
    async before(reader) {
      await reader.type('catenary settings --placement a:2,b:1')
      await reader.untilHealthy()
      await crash(reader, '10.0.0.3', '10.0.0.4')
    },
  },
  '### The site with the majority is lost': {
    async before(reader) {
      // Either node of site b may be the member. The next example is for n3.
      await reader.stop('catenary', '10.0.0.4')
      await reader.type("until catenary chain list | grep 'n3 .* 3 of 3'; do sleep 1; done")
      await reader.type('systemctl start catenary', '10.0.0.4')
      await reader.untilHealthy()
      await crash(reader, '10.0.0.1', '10.0.0.2')
    },
    isUnfinished: true,
  },
  'Reset only such a chain': {
    async before(reader) {
      const list = 'catenary chain list --coordinator 10.0.0.3:2181 --secret-file data/cluster.secret'
      await reader.type(`until grep 'n3 goes on alone only by' <(${list}); do sleep 1; done`, '10.0.0.3')
      reader.answer = 'c0' // the example asks for the chain's name as a confirmation
    },
    isUnfinished: true,
  },
  '## A chain is down': {
    async before(reader) {
      // n2 leaves the chain, and returns when all others have died.
      await reader.stop('catenary-server@n2', '10.0.0.2')
      await reader.type('catenary put later value')
      await Promise.all(reader.running('catenary server').map((job) => job.end('SIGKILL')))
      await reader.type('systemctl start catenary-server@n2', '10.0.0.2')
      // Wait until n2 is the only registered server, and has finished its start.
      await reader.type(
        'until [ "$(catenary znode ls /catenary/servers | grep -c n)" = 1 ]; do sleep 1; done',
      )
      await reader.type('until curl -s http://10.0.0.2:8001/readyz | grep -qv starting; do sleep 1; done')
      reader.answer = 'c0' // the example asks for the chain's name as a confirmation
    },
    async after(reader) {
      for (const n of [1, 3, 4]) await reader.type(`systemctl start catenary-server@n${n}`, `10.0.0.${n}`)
      // All three have the write that n2 lacks, and set it aside when they begin to join. The chain needs two of
      // them, but the third may displace a joiner until the chain is whole.
      await untilHealthSays(reader, 'keeps writes', { linesMin: 2 })
      await reader.type("while catenary health | grep -q 'start another server'; do sleep 1; done")
      for (const n of [1, 3, 4]) await reader.type(`rm -rf n${n}/aside`, `10.0.0.${n}`)
    },
  },
  '## Apache ZooKeeper as the ensemble': { after: putGreeting },
}

const isRunnable = ({ reasonNotRun }: Example) => reasonNotRun === null
const RUNBOOK_EXAMPLES = RUNBOOKS.flatMap(examplesOf).filter(isRunnable)
const SECTIONS = [...new Set(RUNBOOK_EXAMPLES.map(({ section }) => section))]

test('each initial cluster and each situation belongs to an example of the runbooks', () => {
  expect(SECTIONS).toEqual(expect.arrayContaining(Object.keys(INITIAL_CLUSTERS)))
  for (const text of Object.keys(SITUATIONS)) expect(exampleBelow(text).reasonNotRun).toBeNull()
})

describe.skipIf(!isRoot)('on separate hosts', TEST_OPTIONS, () => {
  test.for(['three machines', 'one machine'] as const)(
    'the examples of README work with nodes on %s',
    (machines) => withReader((reader) => followReadme(reader, machines)),
  )

  test.for(SECTIONS)('runbook: %s', (section) =>
    withReader(async (reader) => {
      await (INITIAL_CLUSTERS[section] ?? startThreeNodes)(reader)
      for (const example of RUNBOOK_EXAMPLES.filter((one) => one.section === section)) {
        const situation =
          Object.entries(SITUATIONS).find(([text]) => example.introduction.includes(text))?.[1] ?? {}
        await situation.before?.(reader)
        const output = await reader.follow(example)
        if (situation.prints !== undefined) expect(output).toMatch(situation.prints)
        await situation.after?.(reader)
        if (situation.isUnfinished) continue
        await reader.untilHealthy()
        expect(await reader.type('catenary get greeting')).toBe('hello')
      }
    }),
  )

  test('each of three machines loses power in turn, and a client that knows one address goes on', () =>
    withReader(async (reader) => {
      await startThreeNodes(reader)
      const { hosts } = reader
      await reader.type(`scp data/admin.password ${CLIENT_HOST}:`)
      writeFileSync(join(hosts.home(CLIENT_HOST), 'count.mjs'), COUNTING_CLIENT)
      const client = hosts.start(
        CLIENT_HOST,
        `node count.mjs "catenarys://admin:$(cat admin.password)@${FIRST_HOST}"`,
      )
      // Waits for twenty more increments. The client prints one line for each.
      const untilClientCounts = async () => {
        const lines = () => client.output.split('\n').length
        const goal = lines() + 20
        await until('the client counts', () => !client.isRunning || lines() > goal)
        expect(client.isRunning, client.output).toBe(true)
      }
      for (const host of HOSTS.slice(0, 3)) {
        await untilClientCounts()
        const powerOn = await hosts.powerOff(host)
        await untilClientCounts()
        await powerOn()
        await reader.type('systemctl start catenary', host)
        await reader.untilHealthy()
      }
      await untilClientCounts()
    }))
})

/**
 * Takes a lock many times, and ends with an error if a fencing token is not above the stored one. Then it
 * counts its run, and prints the count.
 */
const FENCED_CLIENT = `
import assert from 'node:assert'
import { readFileSync } from 'node:fs'
import { connect } from 'catenary'
import { coordinator } from 'catenary/coordinator'
import { acquireLock } from 'catenary/recipes'

const tls = { ca: readFileSync('ca.pem', 'utf8') }
const password = readFileSync('app.password', 'utf8').trim()
const store = await connect({ servers: [process.argv[2] + ':7001'], user: 'app', password, tls })
const zk = coordinator({ servers: process.argv[2] + ':2181', tls })
for (let i = 0; i < 200; i++) {
  const lock = await acquireLock(zk, '/locks/job')
  assert.ok(lock.token > Number((await store.get('token'))?.text() ?? 0))
  await store.put('token', String(lock.token))
  await lock.release()
}
await store.increment('jobs')
console.log((await store.get('jobs')).text())
await Promise.all([store.close(), zk.close()])
`

/** Ends with an error if an operation fails, or if an increment is lost or happens twice. */
const COUNTING_CLIENT = `
import assert from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'catenary'

const client = await connect(process.argv[2], { timeoutMs: 60_000 })
for (let count = 1; ; count++) {
  await client.increment('count')
  assert.equal((await client.get('count')).text(), String(count))
  console.log(count)
  await sleep(20)
}
`
