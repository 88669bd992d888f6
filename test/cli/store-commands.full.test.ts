import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { catenary, eachOf, MAIN } from './run-catenary.ts'

useCountedTime()

const SERVER_NAMES = ['n1', 'n2']
/** What `afterAll` runs, in this order. */
const closers: (() => unknown)[] = []
let servers = ''
let client: Client
let directory = ''

/** Starts fake servers, because only the commands are under test. Each test uses its own keys. */
beforeAll(async () => {
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: SERVER_NAMES })]))
  const addresses: Record<string, { host: string; port: number; zone: string }> = {}
  for (const self of SERVER_NAMES) {
    const server = await cluster.listen(self, (events) =>
      openTcpServerTransport({ self, cluster: 'catenary', host: '127.0.0.1', port: 0, events }),
    )
    closers.push(() => server.close())
    addresses[self] = { host: '127.0.0.1', port: server.address.port, zone: 'z' }
  }
  cluster.map = { ...cluster.map, addresses }
  servers = SERVER_NAMES.map((name) => `127.0.0.1:${addresses[name]?.port}`).join(',')
  client = await connect({ servers: servers.split(',') })
  closers.unshift(() => client.close())
  directory = mkdtempSync(join(tmpdir(), 'catenary-cli-'))
  closers.push(() => rmSync(directory, { recursive: true }))
})

afterAll(async () => {
  for (const close of closers) await close()
})

const run = (args: string[], input: string | Buffer = '') =>
  catenary(args, { env: { CATENARY_SERVERS: servers }, input })

const parseJsonLines = (text: string) =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line))

test('put stores a key, get prints it, and del removes several keys', async () => {
  expect(await run(['put', 'greeting', 'hello'])).toMatchObject({
    status: 0,
    stdout: expect.stringMatching(/^stored, version \d+\n$/),
  })
  expect(await run(['get', 'greeting'])).toEqual({ status: 0, stdout: 'hello', stderr: '' })
  await client.put('greeting:2', '')
  const deleted = await run(['del', 'greeting', 'greeting:2'])
  expect(deleted).toMatchObject({ status: 0, stdout: 'deleted\tgreeting\ndeleted\tgreeting:2\n' })
  expect(await client.getMany(['greeting', 'greeting:2'])).toEqual([null, null])
})

test('a missing key gives status 1 and a line on standard error, and the other keys are still printed', async () => {
  await client.put('there', 'yes')
  const [gone, both] = await Promise.all([run(['get', 'gone']), run(['get', 'there', 'gone', '--json'])])
  expect(gone).toEqual({ status: 1, stdout: '', stderr: 'catenary: no such key: "gone"\n' })
  expect(both.status).toBe(1)
  expect(parseJsonLines(both.stdout)).toEqual([
    { key: 'there', value: 'yes', version: expect.any(Number), committed: true },
    { key: 'gone', value: null },
  ])
})

test('arguments that look like numbers, options or JSON are stored as text', async () => {
  const pairs = [
    ['007', '1.50'],
    ['-k', '--v'],
    ['quoted', '"x"'],
    ['empty', ''],
  ]
  await eachOf(pairs, async (pair) => {
    expect(await run(['put', '--', ...pair])).toMatchObject({ status: 0 })
  })
  const keys = pairs.map(([key = '']) => key)
  const values = await client.getMany(keys)
  expect(values.map((value) => value?.text())).toEqual(pairs.map(([, value]) => value))
  const { stdout } = await run(['get', '007', 'empty', '--', 'quoted', '-k'])
  expect(stdout).toBe('007\t1.50\nempty\t\nquoted\t"x"\n-k\t--v\n')
})

test('a binary value can come from standard input, and only a terminal gets it escaped', async () => {
  const value = Buffer.from([0x61, 0x00, 0xff, 0x5c, 0x0d, 0x0a]) // a, NUL, 0xff, backslash, CR, LF
  await run(['put', 'bytes', '-'], value)
  const [piped, shown, asJson] = await Promise.all([
    runInBash('catenary get bytes | base64'),
    runInTerminal('get bytes'),
    run(['get', 'bytes', '--json']),
  ])
  expect(piped.stdout).toBe(`${value.toString('base64')}\n`)
  expect(shown.stdout).toBe(`${String.raw`a\x00\xff\\\r\n`}\r\n`)
  expect(parseJsonLines(asJson.stdout)).toMatchObject([
    { key: 'bytes', valueBase64: value.toString('base64') },
  ])
})

test('a failed condition gives status 1, and shows the current state of the key', async () => {
  await client.put('lock', 'me')
  const [ifAbsent, cas] = await Promise.all([
    run(['put', 'lock', 'you', '--if-absent']),
    run(['cas', 'lock', 'you', 'them', '--json']), // expects "you", and would store "them"
  ])
  expect(ifAbsent).toMatchObject({ status: 1, stderr: expect.stringContaining('value "me"') })
  expect(cas.status).toBe(1)
  expect(parseJsonLines(cas.stdout)).toMatchObject([
    { applied: false, current: { key: 'lock', value: 'me' } },
  ])
})

test('the version 0 of an uncommitted value is a failed condition, and no error of usage', async () => {
  await client.put('unseen', 'me')
  const commands = [
    'put unseen you --if-version 0',
    'del unseen --if-version 0',
    'cas unseen you --version 0',
  ]
  for (const command of commands) expect((await run(command.split(' '))).status, command).toBe(1)
  expect((await client.get('unseen'))?.text()).toBe('me')
})

test('cas --version replaces the value of that version', async () => {
  await client.put('owner', 'me')
  const version = (await client.get('owner'))?.version
  expect((await run(['cas', 'owner', 'you', '--version', String(version)])).status).toBe(0)
  expect((await client.get('owner'))?.text()).toBe('you')
})

test('incr adds to a number, and refuses a value that is not a number', async () => {
  expect((await run(['incr', 'visits'])).stdout).toBe('1\n')
  expect((await run(['incr', 'visits', '-5'])).stdout).toBe('-4\n')
  await client.put('word', 'x')
  expect(await run(['incr', 'word'])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('NOT_A_NUMBER'),
  })
})

test('export returns what import has stored, including expiry times and binary data', async () => {
  const file = join(directory, 'in.ndjson')
  const records = [
    ...Array.from({ length: 600 }, (_, i) => ({ key: `im:${String(i).padStart(4, '0')}`, value: `v${i}` })),
    { key: 'im:a', value: 'ä\n', expiresAt: '2100-01-01T00:00:00.000Z' },
    { keyBase64: Buffer.from('im:\xff', 'latin1').toString('base64'), valueBase64: '/w==' },
  ]
  writeFileSync(file, records.map((record) => JSON.stringify(record)).join('\n'))
  expect(await run(['import', file])).toMatchObject({
    status: 0,
    stdout: '',
    stderr: expect.stringContaining(`imported ${records.length} records`),
  })

  const out = join(directory, 'out.ndjson')
  expect(await run(['export', out, '--prefix', 'im:'])).toMatchObject({ status: 0, stdout: '' })
  expect(parseJsonLines(readFileSync(out, 'utf8'))).toEqual(records)

  const piped = await run(['export', '-', '--prefix', 'im:'])
  expect(parseJsonLines(piped.stdout)).toEqual(records)
})

test('export does not replace an existing file', async () => {
  const file = join(directory, 'existing.ndjson')
  writeFileSync(file, 'mine')
  expect(await run(['export', file])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('--overwrite'),
  })
  expect(readFileSync(file, 'utf8')).toBe('mine')
})

test('scan prints the keys of a prefix in order, up to its limit', async () => {
  for (const name of ['c', 'a', 'b']) await client.put(`scan:${name}`, name)
  expect((await run(['scan', 'scan:', '--limit', '2'])).stdout).toBe('scan:a\ta\nscan:b\tb\n')
  expect((await run(['scan', '--start', 'scan:b', '--end', 'scan:c'])).stdout).toBe('scan:b\tb\n')
})

test('scan takes its prefix also as --prefix, but not in both ways at once', async () => {
  await client.put('sc:1', 'v')
  expect(await run(['scan', '--prefix', 'sc:'])).toEqual({ status: 0, stdout: 'sc:1\tv\n', stderr: '' })
  expect(await run(['scan', 'sc:', '--prefix', 'other:'])).toMatchObject({ status: 2, stdout: '' })
})

test('scan says why a pattern of Redis finds nothing', async () => {
  expect((await run(['scan', 'sc:*'])).stderr).toContain('a prefix, and not a pattern')
})

/**
 * Runs a line of bash in a new folder, and also returns the files that are left there. A file may grow only
 * to `fileKibMax` KiB, which imitates a full disk.
 */
async function runInBash(line: string, { fileKibMax = 1 } = {}) {
  const folder = mkdtempSync(join(directory, 'small-'))
  const script = `set -o pipefail; ulimit -f ${fileKibMax}; catenary() { "$NODE" "$MAIN" "$@"; }; ${line}`
  const env = { PATH: process.env['PATH'], NODE: process.execPath, MAIN, CATENARY_SERVERS: servers }
  const child = spawn('bash', ['-c', script], { cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe'] })
  const [stdout, stderr, [status]] = await Promise.all([
    readText(child.stdout),
    readText(child.stderr),
    once(child, 'close'),
  ])
  return { status, stdout, stderr, files: readdirSync(folder) }
}

const runInTerminal = (words: string) => runInBash(`script -qec '"$NODE" "$MAIN" ${words}' /dev/null`)

test('output that cannot be written ends a command with a message and a failing status', async () => {
  await client.put('full:short', 'x'.repeat(2000))
  await client.put('full:very-long', 'x'.repeat(500_000))
  // Every write to /dev/full fails. The file `cut` takes only the first KiB of the 2,000 bytes.
  const lines = [
    'catenary export --prefix full: > /dev/full',
    'catenary export /dev/full --prefix full:',
    'catenary scan full:short > cut',
    'catenary get full:short --raw > cut',
    'catenary get --help > /dev/full',
  ]
  await eachOf(lines, async (line) => {
    const ended = await runInBash(line)
    expect(ended.status, line).toBe(line.includes('get full:') ? 4 : 1)
    expect(ended.stderr, line).toMatch(/^catenary: .*cannot be written to .*\(E[A-Z]+\)\n(.*incomplete\n)?$/)
  })
})

test('export gives a terminal no control characters of a value', async () => {
  const record = { key: 'controls:\u202e', value: '\x9b31m \x7f \u2028' }
  await client.put(record.key, record.value)
  const { stdout } = await run(['export', '--prefix', 'controls:'])
  expect(stdout).toMatch(/^[ -~]+\n$/)
  expect(JSON.parse(stdout)).toEqual(record)
  expect(await runInTerminal('export --prefix controls: --format resp')).toMatchObject({
    status: 2,
    stdout: expect.stringContaining('writes raw bytes'),
  })
})

test('a closed pipe ends a command without a message, and with the status of SIGPIPE', async () => {
  await client.put('pipe:1', 'x'.repeat(500_000)) // more than a pipe holds
  expect(await runInBash('catenary export --prefix pipe: | true')).toMatchObject({
    status: 128 + constants.signals.SIGPIPE,
    stderr: '',
  })
})

test('on a full disk, a command leaves no partial file, and keeps the file that it was to replace', async () => {
  await client.put('part:1', 'x'.repeat(2000)) // more than a file may hold
  expect(await runInBash('catenary export new --prefix part:')).toMatchObject({ status: 1, files: [] })
  expect(await runInBash('catenary secret new', { fileKibMax: 0 })).toMatchObject({ status: 1, files: [] })
  expect(
    await runInBash('echo before > old; catenary export old --overwrite --prefix part: || cat old'),
  ).toMatchObject({ stdout: 'before\n', files: ['old'] })
})

test('import skips and counts the keys that have expired, and keeps the live keys of their names', async () => {
  const expiresAt = '2020-01-01T00:00:00Z'
  const records = [
    { key: 'old:plain', value: 'old', expiresAt },
    { key: 'old:set', type: 'set', members: ['a'], expiresAt },
    { key: 'old:set', type: 'set', members: ['b'], more: true },
    { key: 'old:later', value: 'new', expiresAt: '2999-01-01T00:00:00Z' },
  ]
  const keys = ['old:plain', 'old:set', 'old:later']
  for (const key of keys) await client.put(key, 'live')
  expect(
    await run(['import', '-'], records.map((record) => JSON.stringify(record)).join('\n')),
  ).toMatchObject({
    status: 0,
    stderr: expect.stringMatching(/^imported 1 .*; expired keys skipped: 2\n$/),
  })
  expect((await client.getMany(keys)).map((found) => found?.text())).toEqual(['live', 'live', 'new'])
})

test('import refuses the output of an export that has failed', async () => {
  // No server listens at this address.
  const failed = await catenary(['export', '--servers', '127.0.0.1:1', '--timeout', '50ms'])
  expect((await run(['import', '-', '--skip-bad'], failed.stdout)).status).toBe(1)
  expect(await run(['import', '-'], failed.stdout)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('the export that wrote this input has failed'),
  })
})

test('import stops at a bad line, and names the input, the line, the reason and where to resume', async () => {
  const lines = [
    '{"key":"before","value":"a"}',
    '', // an empty line counts, too
    '{"key":"bad"}', // line 3 has no value
    '{"key":"after","value":"c"}',
  ]
  const text = `${lines.join('\n')}\n`
  const stopped = await run(['import', '-'], text)
  expect(stopped.status).toBe(1)
  expect(stopped.stderr).toContain('standard input:3: has neither "value" nor "valueBase64"')
  expect(stopped.stderr).toContain('continue with --from-line 3')
  expect((await client.getMany(['before', 'after'])).map((value) => value?.text())).toEqual(['a', undefined])

  const skipped = await run(['import', '-', '--skip-bad', '--from-line', '3'], text)
  expect(skipped).toMatchObject({ status: 0, stderr: expect.stringContaining('invalid lines skipped: 1') })
  expect((await client.get('after'))?.text()).toBe('c')
})

test('import of a missing file fails, and does not create it', async () => {
  const missing = await run(['import', join(directory, 'nope')])
  expect(missing).toMatchObject({ status: 1, stderr: expect.stringContaining('no such file') })
  expect(existsSync(join(directory, 'nope'))).toBe(false)
})

test('status also shows servers that report no chains', async () => {
  // The status of a fake server lists no replica.
  const [text, asJson] = await Promise.all([run(['status']), run(['status', '--json'])])
  expect(text.status).toBe(0)
  expect(text.stdout).toMatch(/n1 .*in no chain/)
  const [status] = parseJsonLines(asJson.stdout)
  expect(status.servers.map((server: { server: string }) => server.server)).toEqual(SERVER_NAMES)
})

test('watch shows existing keys, later changes, and the position from which to resume', async () => {
  await client.put('feed:a', 'one')
  const snapshot = await run(['watch', 'feed:', '--snapshot', '--limit', '1', '--json'])
  expect(parseJsonLines(snapshot.stdout)).toEqual([
    { chain: 'c0', seq: expect.any(Number), key: 'feed:a', value: 'one', snapshot: true },
  ])

  // `--from-seq` includes the seq that it names, so the put is shown again.
  const { seq: putSeq } = parseJsonLines(snapshot.stdout)[0] as { seq: number }
  await client.delete('feed:a')
  const deleteSeq = putSeq + 1
  const changes = await run(['watch', 'feed:', '--from-seq', `c0=${putSeq}`, '--limit', '2'])
  expect(changes.stdout).toBe(`c0\t${putSeq}\tput\tfeed:a\tone\nc0\t${deleteSeq}\tdelete\tfeed:a\n`)
  // The position is `c0=SEQ,c0_EPOCH=SEQ`. Its second field names an entry that the watch has seen.
  expect(changes.stderr).toMatch(
    new RegExp(`^to continue from here: --from-seq c0=${deleteSeq},c0_\\w+=\\d+\n$`),
  )

  const position = changes.stderr.trim().split(' ').at(-1) ?? ''
  expect(await run(['watch', 'feed:', '--from-seq', position, '--limit', '1'])).toMatchObject({ status: 0 })
})

test('watch refuses a malformed position', async () => {
  expect(await run(['watch', '--from-seq', 'x'])).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('use a number, or chain=number'),
  })
})
