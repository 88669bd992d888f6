/** Tests the files that `compare` reads, in the forms in which people save them: traces and round trips. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { afterAll, describe, expect, test } from 'vitest'
import { readExperimentInputs } from '../../cli/compare/experiment-inputs.ts'
import { buildExperiment } from '../../workbench/compare/description/experiment.ts'
import { shareMeetingWrite } from '../../workbench/compare/description/trace.ts'
import { describeTrace } from '../../workbench/compare/report/trace-description.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-compare-'))
afterAll(() => rmSync(directory, { recursive: true }))

function save(content) {
  const path = join(directory, 'input')
  writeFileSync(path, Array.isArray(content) ? `${content.join('\n')}\n` : content)
  return path
}

const readTrace = async (content, settings = {}) =>
  (await readExperimentInputs({ trace: save(content), ...settings }, { isEstimateOnly: false })).trace
/** Returns texts such as `250 w0`: the time in ms, a read or a write, and the number of the key. */
const requestsOf = ({ requests }) =>
  requests.map(({ atMs, isWrite, key }) => `${Math.round(atMs)} ${isWrite ? 'w' : 'r'}${key}`)
const monitor = (ms, client, ...words) =>
  `${(1_800_000_000 + ms / 1000).toFixed(6)} [${/^\d /.test(client) ? client : `0 ${client}`}] ${words.map((word) => `"${word}"`).join(' ')}`
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i))

describe('the output of MONITOR', () => {
  const [A, B] = ['10.0.0.1:5000', '[::1]:5001']

  test('has one request for each key of a command, and names what it leaves out', async () => {
    const trace = await readTrace([
      'OK',
      monitor(0, A, 'AUTH', '(redacted)'),
      monitor(1, A, 'SET', 'a', String.raw`x\" \"\x00\\`),
      monitor(2, B, 'mget', 'a', 'b'),
      monitor(3, `1 ${B}`, 'GET', 'a'),
      monitor(4, B, 'EVALSHA', 'abc', '1', 'b'),
      monitor(5, 'lua', 'HINCRBY', 'b', 'f', '1'),
      monitor(6, A, 'ZUNIONSTORE', 'c', '1', 'a'),
      monitor(7, A, 'XADD', 'stream', '*', 'f', 'v'),
      monitor(8, A, 'XADD', 'stream', '*', 'f', 'v'),
      monitor(9, A, 'SET', 'a', 'cut off').slice(0, -3),
    ])
    expect(requestsOf(trace)).toEqual(['0 w0', '1 r0', '1 r1', '2 r2', '4 w1', '5 w3', '5 w0'])
    expect(trace.requests[0].bytes).toBe(6)
    // The line of the script belongs to the client of its EVALSHA.
    expect(trace.requests[4].sender).toBe(trace.requests[1].sender)
    expect(trace.requests[4].sender).not.toBe(trace.requests[0].sender)
    expect(Object.fromEntries(trace.summary.leftOut)).toEqual({
      XADD: 2,
      AUTH: 1,
      EVALSHA: 1,
      'a line that cannot be read, such as line 11': 1,
    })
  })

  test('counts only the writes of other clients as met', async () => {
    const { summary } = await readTrace([
      monitor(0, A, 'SET', 'k', 'v'),
      monitor(1, A, 'GET', 'k'), // no other client has written
      monitor(10, B, 'GET', 'k'), // 10 ms after A
      monitor(99, B, 'SET', 'k', 'v'),
      monitor(100, B, 'GET', 'k'), // 100 ms after A
      monitor(1099, A, 'GET', 'k'), // 1,000 ms after B
    ])
    expect([5, 50, 500, 5000].map((ms) => shareMeetingWrite(summary, ms))).toEqual([0, 0.25, 0.5, 0.75])
  })

  test.each([
    ['gzip', (text) => gzipSync(text)],
    ['zstd', (text) => zstdCompressSync(text)],
    ['a byte-order mark and CRLF', (text) => `\uFEFF${text.replaceAll('\n', '\r\n')}`],
  ])('is read with %s, also beyond one chunk', async (_, convert) => {
    const text = times(3000, (i) => monitor(i, A, i % 4 === 0 ? 'INCR' : 'GET', `key:${i % 7}`)).join('\n')
    const trace = await readTrace(convert(text))
    expect(trace.summary).toMatchObject({ reads: 2250, writes: 750, leftOut: [], window: { keyCount: 7 } })
    expect(trace.summary.lengthMs).toBeCloseTo(3000)
  })
})

describe('a table', () => {
  const EXPECTED = ['0 w0', '250 r0', '1500 r1']

  test.each([
    [['time,operation,key', '0,write,a', '0.25,read,a', '1.5,GET,b']],
    [['Requests of Monday', '', 'Key;Time;Operation', 'a;10;set', 'a;10,25;get', '', 'b;11,5;get']],
    [['timestamp\top\tkey', '1800000000000\tPUT\ta', '1800000000250\tGET\ta', '1800000001500\tGET\tb']],
    [['time (ms),command,key', '0,HSET,"a,1"', '250,HGET,"a,1"', '1500,GET,a']],
    [
      [
        'time,operation,key',
        '2027-01-31 23:59:59,set,a',
        '2027-01-31T23:59:59.250Z,get,a',
        '2027-02-01T01:00:00.5+01:00,get,b',
      ],
    ],
  ])('%j', async (lines) => expect(requestsOf(await readTrace(lines))).toEqual(EXPECTED))

  test('of Twitter is spread over its seconds, and may have commas in its keys', async () => {
    const trace = await readTrace([
      '7,a,1,30,1,cas,60',
      '7,a,b,3,0,2,gets,0',
      '9,a,1,10,2,get,0',
      '8,a,1,20,2,incr,0',
      '9,a,b,3,0,2,get,0',
      '9,c,1,0,2,get,0',
    ])
    expect(requestsOf(trace)).toEqual(['0 w0', '500 r1', '2000 r0', '2250 w0', '2500 r1', '2750 r2'])
    expect(trace.summary).toMatchObject({ valueBytes: 20, hasClients: true })
  })

  test.each([
    [['time,operation,key'], 'no read and no write'],
    [['OK'], 'no read and no write'],
    [['time,operation,key', '0,ping,a', '1,secret:key,get'], 'Left out: 1 × PING and 1 × other.'],
    [['0.5,get,a', '1.5,get,b'], 'line 1: there is no column "key" among "0.5", "get", "a". A trace is'],
    [['when,operation,key', '0,get,a'], 'there is no column "time"'],
    [
      ['time,operation,key', '1/2/2027 10:00,get,a', '1/2/2027 10:01,get,a'],
      'line 2: its time cannot be read',
    ],
    [['time,operation,key', '1.8E+09,get,a', '1.8E+09,get,a'], 'line 2: its time cannot be read'],
    [['time,operation,key', '9.5,get,a', '5.5,get,a', '1.5,get,a'], 'line 3: the time goes back'],
    [['time,operation,key', '0.5,get,a', '0.5,get,a'], 'its time does not advance'],
    [['time,operation,key,size', '0,set,a,big', '1,set,a,1.5'], 'line 2: its size is not'],
    [['time,operation,key,site', '0,get,a,', '1,get,a,=SUM(1)'], 'line 2: its site is empty or invalid'],
    [Buffer.from('\uFEFFtime,operation,key\n', 'utf16le'), 'not UTF-8'],
  ])('%j is refused', (content, message) => expect(readTrace(content)).rejects.toThrow(message))
})

describe('the window of a replay', () => {
  // The cache is filled for 12 s. Then come 48 s with one write in ten requests.
  const lines = [
    'time,operation,key',
    ...times(6000, (i) => `${i / 100},${i < 1200 || i % 10 === 0 ? 'set' : 'get'},k${i % 50}`),
  ]

  test('is a typical part by default, and the estimate has all', async () => {
    const { summary } = await readTrace(lines)
    expect(summary).toMatchObject({ fromMs: 0, reads: 4320, writes: 1680 })
    expect(summary.window).toMatchObject({ fromMs: 10_000, lengthMs: 10_000, reads: 720, writes: 280 })
  })

  test('can be chosen, also for the estimate', async () => {
    const trace = await readTrace(lines, { window: '30..32' })
    const span = { fromMs: 30_000, lengthMs: 2000, reads: 180, writes: 20 }
    expect(trace.summary).toMatchObject({ ...span, window: span })
    expect(requestsOf(trace).slice(0, 2)).toEqual(['0 w0', '10 r1'])
    await expect(readTrace(lines, { window: '70..80' })).rejects.toThrow('it ends after 60 s')
    await expect(readTrace(lines, { window: '30' })).rejects.toThrow('like 60..90')
  })
})

describe('the description of a trace', () => {
  const regions = ['us-east-1', 'eu-west-1', 'ap-northeast-1']
  async function describeFile(lines, settings = {}) {
    const description = { trace: save(lines), regions, ...settings }
    return describeTrace(
      buildExperiment(description, await readExperimentInputs(description, { isEstimateOnly: true })),
    ).join(' ')
  }
  const ofClients = (count) => [
    'time,operation,key,client',
    ...times(1000, (i) => `${i / 100},${i % 11 === 0 ? 'set' : 'get'},k${i % 2},c${i % count}`),
  ]

  test('has its load, and assigns its clients by the shares', async () => {
    const text = await describeFile(ofClients(10), { shares: ['eu-west-1=80'] })
    expect(text).toContain('1,000 requests in 10.0 s (100/s), of which 90.9 % are reads')
    expect(text).toMatch(/us-east-1 \S+ % \/ \S+ %, eu-west-1 80 % \/ 80 %, ap-northeast-1 /)
    expect(text).not.toContain('cannot be nearer')
    expect(await describeFile(ofClients(1))).toMatch(
      /us-east-1 100 %.*cannot be nearer.* 0 % of the reads meet a write/,
    )
  })

  test('takes the sites of the trace', async () => {
    const lines = ['time,operation,key,site', '0,get,a,eu-west-1', '1,get,a,sa-east-1', '2,set,a,eu-west-1']
    expect(await describeFile(lines)).toContain(
      'eu-west-1 50 % / 100 %, ap-northeast-1 0 % / 0 %, sa-east-1 50 % / 0 %',
    )
    await expect(describeFile(lines, { shares: ['eu-west-1=80'] })).rejects.toThrow('already says')
    await expect(describeFile(lines, { reads: 50 })).rejects.toThrow('trace and reads exclude each other')
  })
})

describe('round trips', () => {
  const read = async (content) =>
    (await readExperimentInputs({ latencies: save(content) }, { isEstimateOnly: true })).roundTrips

  test.each([
    [['from,a,São Paulo', 'a,-,70.5', 'São Paulo,,']],
    [['Ping times,,', ',a,São Paulo', 'a,,70.5']],
    [['Ping times', ';a;São Paulo', 'a;;70,5', 'São Paulo']],
    [['from,to,rtt_ms', 'a,São Paulo,70.5']],
    [['from\tto\tmin\tavg\tmax', 'a\tSão Paulo\t60\t70.500\t80']],
    [['A,note,SÃO PAULO,From', ',ok,70.5,a', ',ok,,São Paulo']],
    [['Report, 2027', 'rtt,from,to,note', '7.05E+01,a,São Paulo,ok']],
    [['a;São Paulo;70,5 ms']],
    ['\uFEFFa, São Paulo, 70.5\r\n\r\n'],
  ])('%j', async (content) => expect(await read(content)).toEqual([['a', 'São Paulo', 70.5]]))

  test.each([
    [['from,to,ms'], 'there is no round trip'],
    [['from,to,ms', 'a,b,fast'], 'line 2: "fast" is not a round trip'],
    [['from,to,ms', 'a,b,-5'], 'line 2: "-5" is not a round trip'],
    [['from;to;ms', 'a;b;1,200'], 'grouped thousands or a decimal comma'],
    [['from,to,ms', 'a,=b,5'], 'cannot be a site'],
    [['from,to,p50,p99', 'a,b,5,9'], 'no column is named rtt or avg'],
    [['a b 40', 'a c 80'], 'Give a matrix'],
  ])('%j is refused', (content, message) => expect(read(content)).rejects.toThrow(message))
})
