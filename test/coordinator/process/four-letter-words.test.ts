/**
 * Tests ZooKeeper's four-letter words on one coordinator with one client. The tests share the coordinator's
 * counters, so their order matters: the last three reset the counters, write, and restart the coordinator.
 */
import { connect } from 'node:net'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { DEFAULT_FOUR_LETTER_WORDS } from '../../../coordinator/zookeeper/four-letter-words.ts'
import { ADD_WATCH_MODES, CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { Ensemble, eventually } from './ensemble.ts'
import type { RawClient } from './raw-client.ts'

useCountedTime()

const WITH_WATCH = true

let ensemble: Ensemble
let client: RawClient

beforeAll(async () => {
  ensemble = await Ensemble.start(1, { fourLetterWords: ['*'], maxClientConnections: 20 })
  client = await ensemble.connect(1, { timeoutMs: 5_000 })
  await client.create('/a', 'hello')
  // With the four built-in znodes, the tree then has six.
  await client.create('/a/mine', '', CREATE_FLAGS.ephemeral)
  // Set a data watch, a child watch, and a recursive watch.
  await client.getReply('/a', WITH_WATCH)
  await client.children('/a', WITH_WATCH)
  await client.request<'addWatch'>({
    type: 'addWatch',
    path: '/a',
    mode: ADD_WATCH_MODES.persistentRecursive,
  })
})
afterAll(() => ensemble.stop())

async function sendWord(word: string | Uint8Array): Promise<string> {
  const { host, port } = ensemble.addressOf(1)
  const answer = await new Promise<string>((resolve) => {
    const chunks: Buffer[] = []
    const socket = connect(port, host, () => socket.write(word))
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    socket.on('error', () => {})
    socket.on('close', () => resolve(Buffer.concat(chunks).toString('latin1')))
  })
  // Wait until the coordinator notices that this connection has closed, because the next answer counts
  // connections.
  await eventually('only the client is left', () => ensemble.at(1).status().connections <= 1)
  return answer
}

const sessionHex = () => `0x${BigInt.asUintN(64, client.session.id).toString(16)}`
/** Matches a client's address, such as `/127.0.0.1:4000`. */
const ADDRESS = String.raw`/(?:\d{1,3}\.){3}\d{1,3}:\d+`

describe('the words that client libraries send', () => {
  // The regular expressions for srvr and cons come from flw.go of the Go client, go-zk.
  test('srvr has the format that clients parse', async () => {
    const version =
      String.raw`^Zookeeper version: ([A-Za-z0-9.\-]+), built on ` +
      String.raw`(\d\d/\d\d/\d\d\d\d \d\d:\d\d [A-Za-z0-9:+\-]+)`
    const latency = String.raw`^Latency min/avg/max: (\d+)/([0-9.]+)/(\d+)`
    const net =
      String.raw`^Received: (\d+).*\n^Sent: (\d+).*\n` +
      String.raw`^Connections: (?<connections>\d+).*\n^Outstanding: (?<outstanding>\d+)`
    const state = String.raw`^Zxid: (0x[A-Za-z0-9]+).*\n^Mode: (?<mode>\w+).*\n^Node count: (?<znodes>\d+)`
    const output = await sendWord('srvr')
    const parsed = new RegExp(`${version}.*\n${latency}.*\n${net}.*\n${state}`, 'm').exec(output)
    // The connection that sent `srvr` counts too.
    expect(parsed?.groups).toMatchObject({
      connections: '2',
      outstanding: '0',
      mode: 'standalone',
      znodes: '6',
    })
    expect(output.endsWith('\nNode count: 6\n')).toBe(true)
  })

  test('cons has the format that clients parse', async () => {
    const packets =
      String.raw`\(queued=(?<queued>\d+),recved=(?<received>\d+),sent=(?<sent>\d+),` +
      String.raw`sid=(?<session>0x[A-Za-z0-9]+),lop=(?<lastOp>\w+),` +
      String.raw`est=(?<establishedMs>\d+),to=(?<timeoutMs>\d+),`
    const rest =
      String.raw`lcxid=(0x[A-Za-z0-9]+),lzxid=(0x[A-Za-z0-9]+),lresp=(\d+),` +
      String.raw`llat=(\d+),minlat=(\d+),avglat=(\d+),maxlat=(\d+)\)`
    const output = await sendWord('cons')
    const parsed = new RegExp(`^ ${ADDRESS}\\[\\d+\\]${packets}${rest}$`, 'm').exec(output)
    // Nothing is queued. The connect and five requests were received and answered, and addWatch came last.
    expect(parsed?.groups).toMatchObject({
      queued: '0',
      received: '6',
      sent: '6',
      session: sessionHex(),
      lastOp: 'ADDW',
      timeoutMs: '5000',
    })
    expect(Math.abs(Date.now() - Number(parsed?.groups?.['establishedMs']))).toBeLessThan(60_000)
    // The list also has the connection that sent `cons` itself.
    expect(output).toMatch(new RegExp(`^ ${ADDRESS}\\[[01]\\]\\(queued=0,recved=1,sent=0\\)$`, 'm'))
    expect(output.endsWith(')\n\n')).toBe(true)
  })

  test('stat has the format that clients parse', async () => {
    // Two clients are listed: the session's connection, and the one that sent `stat`.
    const output = await sendWord('stat\n')
    expect(output).toMatch(
      new RegExp(`^Zookeeper version: [^\n]+\nClients:\n(?: ${ADDRESS}\\[[01]\\]\\([^)]+\\)\n){2}\nLatency `),
    )
  })

  // kazoo's client.server_version() looks for this line.
  test('envi has the format that clients parse', async () => {
    expect(await sendWord('envi')).toMatch(
      /^Environment:\nzookeeper\.version=3\.8\.0-catenary, built on [^\n]+\nhost\.name=/,
    )
  })

  test('ruok and isro answer without a newline', async () => {
    expect(await sendWord('ruok')).toBe('imok')
    expect(await sendWord('isro\n')).toBe('rw')
  })
})

test('mntr prints names and values, separated by tabs', async () => {
  const output = await sendWord('mntr')
  for (const line of output.trimEnd().split('\n')) expect(line).toMatch(/^zk_\w+\t.+$/)
  const values = new Map(output.split('\n').map((line) => line.split('\t') as [string, string]))
  expect(values.get('zk_server_state')).toBe('standalone')
  expect(values.get('zk_znode_count')).toBe('6')
  // The data watch and the recursive watch on /a are counted as one, and the child watch as another.
  expect(values.get('zk_watch_count')).toBe('2')
  expect(values.get('zk_ephemerals_count')).toBe('1')
  expect(values.get('zk_global_sessions')).toBe('1')
  // The client has created two znodes.
  expect(values.get('zk_cnt_create_latency')).toBe('2')
  // The monitoring tool collectd reads these two metrics.
  const [open, max] = ['open', 'max'].map((which) => Number(values.get(`zk_${which}_file_descriptor_count`)))
  expect(open, 'more than stdin, stdout and stderr').toBeGreaterThan(3)
  expect(max).toBeGreaterThanOrEqual(open ?? 0)
})

test('wchs, wchc, wchp and dump list watches, sessions and ephemerals', async () => {
  // As in mntr, the three watches on /a count as two.
  expect(await sendWord('wchs')).toBe('1 connections watching 1 paths\nTotal watches:2\n')
  expect(await sendWord('wchc')).toBe(`${sessionHex()}\n\t/a\n`)
  expect(await sendWord('wchp')).toBe(`/a\n\t${sessionHex()}\n`)
  const dump = await sendWord('dump')
  expect(dump).toContain(`${sessionHex()}\t5000ms\nephemeral nodes dump:\nSessions with Ephemerals (1):\n`)
  expect(dump).toContain(`${sessionHex()}:\n\t/a/mine\nConnections dump:\n`)
})

test('conf shows the settings, and dirs the sizes of the directories', async () => {
  const { port } = ensemble.addressOf(1)
  const conf = await sendWord('conf')
  expect(conf).toMatch(new RegExp(`^clientPort=${port}\ndataDir=`))
  // Only maxClientCnxns and serverId come from this test's setup. The others are defaults.
  for (const line of [
    'tickTime=500',
    'maxClientCnxns=20',
    'minSessionTimeout=1000',
    'maxSessionTimeout=40000',
    'serverId=1',
  ])
    expect(conf.split('\n')).toContain(line)
  expect(await sendWord('dirs')).toMatch(/^datadir_size: \d+\nlogdir_size: [1-9]\d*\n$/)
})

test('stmk sets the trace mask, and gtmk reads it', async () => {
  const setMask = (mask: bigint) => {
    const argument = Buffer.alloc(8)
    argument.writeBigInt64BE(mask)
    return sendWord(Buffer.concat([Buffer.from('stmk'), argument]))
  }
  // ZooKeeper's default mask is 306.
  expect(await sendWord('gtmk')).toBe('306')
  expect(await setMask(306n)).toBe('306')
  expect(await setMask(2n)).toBe('2')
  expect(await sendWord('gtmk')).toBe('2')
})

test('the counters can be reset', async () => {
  expect(await sendWord('srst')).toBe('Server stats reset.\n')
  expect(await sendWord('crst')).toBe('Connection stats reset.\n')
  await client.ping()
  const cons = await sendWord('cons')
  expect(cons).toMatch(new RegExp(`queued=0,recved=1,sent=1,sid=${sessionHex()},lop=PING`))
  // Since the reset, the coordinator has received at most the ping and this test's four commands.
  expect(await sendWord('srvr')).toMatch(/\nReceived: [1-5]\n/)
})

test('the status reports znodes, connections and latencies', async () => {
  const dataBytesBefore = ensemble.at(1).status().dataBytes
  await client.set('/a', 'hello again')
  const status = ensemble.at(1).status()
  expect(status).toMatchObject({ znodes: 6, ephemerals: 1, elections: 1, outstanding: 0, connections: 1 })
  expect(status.dataBytes).toBe(dataBytesBefore + ' again'.length)
  expect(status.latency).toMatchObject({ setData: { count: 1 } })
  const { p50Ms, p99Ms, maxMs } = status.latency['setData'] ?? { p50Ms: 0, p99Ms: 0, maxMs: 0 }
  expect(p50Ms).toBeGreaterThan(0)
  expect(p50Ms).toBeLessThanOrEqual(p99Ms)
  expect(p99Ms).toBeLessThanOrEqual(maxMs)
})

test('only the words in the whitelist are executed', async () => {
  await ensemble.down(1)
  await ensemble.up(1, { fourLetterWords: DEFAULT_FOUR_LETTER_WORDS })
  await ensemble.leader()
  expect(await sendWord('srvr')).toMatch(/^Zookeeper version/)
  expect(await sendWord('isro')).toBe('rw')
  expect(await sendWord('envi')).toMatch(/^Environment:\nzookeeper\.version=3/)
  for (const word of ['ruok', 'mntr', 'wchc', 'gtmk', 'lead'])
    expect(await sendWord(word)).toBe(`${word} is not executed because it is not in the whitelist.\n`)
  // An unknown word gets no answer.
  expect(await sendWord('abcd')).toBe('')
})
