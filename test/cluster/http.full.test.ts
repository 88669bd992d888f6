/** Tests the HTTP API on three real nodes with `curl`, partly with the lines of docs/using/HTTP.md. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { LocalNode } from '../../server/node/local/local-node.ts'
import { type LocalNodes, startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { builtEntry } from '../support/cluster.ts'
import { exampleBelow, examplesOf } from '../support/examples.ts'

const SLOW_POLL = { timeout: 60_000 }
const PAGE = 'docs/using/HTTP.md'
const cwd = mkdtempSync(join(tmpdir(), 'catenary-curl-'))
let cluster: LocalNodes

beforeAll(async () => {
  cluster = await startLocalNodes({ directory: cwd, entry: builtEntry(), count: 3 })
  // The page's setup reads the CA and a password from `data`, the directory of the first node.
  symlinkSync('n1', join(cwd, 'data'))
  await cluster.untilWhole()
}, 300_000)

afterAll(async () => {
  await cluster?.kill()
  rmSync(cwd, { recursive: true, force: true, maxRetries: 5 })
})

/** Prepends the page's setup lines, which set `$STORE` to the URL of this node, with a login. */
function withNodeSetup(node: LocalNode, script: string): string {
  const setup = exampleBelow('For nodes', PAGE).code.replace('10.0.0.1:8001', node.addressOf('http-port'))
  return `export no_proxy='*'\n${setup}${script}`
}

/** Runs a shell script against a node, and returns its output. */
const run = async (node: LocalNode, script: string): Promise<string> =>
  (await promisify(execFile)('sh', ['-c', withNodeSetup(node, script)], { cwd })).stdout

/** Starts a script that follows changes. Returns a promise of its end. */
function follow(node: LocalNode, script: string): Promise<unknown> {
  const child = spawn('sh', ['-c', withNodeSetup(node, script)], { cwd, stdio: 'ignore', detached: true })
  onTestFinished(() => {
    // A negative pid names the process group, which includes curl.
    if (child.exitCode === null) process.kill(-(child.pid as number), 'SIGKILL')
  })
  return once(child, 'close')
}

/** Returns the file to which the page's examples write a stream of changes. */
const events = () => readFileSync(join(cwd, 'events'), 'utf8')

// The tests share one cluster. This one comes first, because the page's examples expect an empty store.
test('the page’s curl lines for keys print what their comments say, apart from the versions', async () => {
  // The examples above the first section only set `$STORE`, and the streams in "Changes" never end.
  const examples = examplesOf(PAGE).filter(
    ({ section, language }) => language === 'sh' && section !== '' && section !== 'Changes',
  )
  const script = examples.map(({ code }) => code).join('')
  const promised = Array.from(script.matchAll(/ # (.*)$/gm), ([, line]) => line)
  expect(promised.length, 'the comments were found').toBeGreaterThan(10)
  // Removes the versions in JSON, the versions in ETags, and the line breaks.
  const withoutVersions = (text: string) => text.replace(/"version":\d+|[0-9a-f]{8}-\d+|\n/g, '')
  expect(withoutVersions(await run(cluster.node('n2'), script))).toBe(withoutVersions(promised.join('')))
})

test('the page’s conditional writes change nothing if the key had no ETag', async () => {
  const [readETag, ...rest] = exampleBelow('names its cluster and its version', PAGE)
    .code.replaceAll('/kv/greeting', '/kv/raced')
    .split('\n')
  const writes = rest.filter((line) => line.includes('If-Match'))
  const node = cluster.node('n2')
  const output = await run(node, [readETag, 'curl -s -X PUT -d other $STORE/kv/raced', ...writes].join('\n'))
  expect(output.match(/BAD_ARGUMENT/g)).toHaveLength(2)
  expect(await run(node, 'curl -s $STORE/kv/raced')).toBe('other')
})

test('each request needs a login, a grant and TLS, and a stream ends when its user is removed', async () => {
  writeFileSync(join(cwd, 'ann.password'), 'a long password for ann', { mode: 0o600 })
  const passwordFlags = ['--password-file', join(cwd, 'ann.password')]
  await cluster.command('user', 'add', 'ann', 'read:user:', ...passwordFlags)
  const node = cluster.node('n3')
  await run(node, 'curl -s -X PUT -d Ada $STORE/kv/user:1')
  // `${STORE#*@}` is the address without its login.
  const curlAsAnn = (path: string) =>
    `curl -sN -u 'ann:a long password for ann' "https://\${STORE#*@}${path}"`

  // Ann may read the keys that begin with "user:", and do nothing else.
  await expect.poll(() => run(node, curlAsAnn('/kv/user:1')), SLOW_POLL).toBe('Ada')
  const forbidden = [
    curlAsAnn('/kv/greeting'),
    `${curlAsAnn('/kv/user:1')} -X DELETE`,
    `${curlAsAnn('/kv/user:1')} -X PUT`,
    // Both of these cover more keys than her prefix.
    curlAsAnn('/kv?prefix=user'),
    curlAsAnn('/changes'),
  ]
  for (const line of forbidden) expect(await run(node, line)).toContain('"code":"FORBIDDEN"')

  // A request needs both a login and TLS.
  const withoutLogin = `curl -s https://\${STORE#*@}/kv/user:1`
  expect(await run(node, withoutLogin)).toContain('"code":"UNAUTHENTICATED"')
  // `${STORE#https}` is the URL without its scheme.
  const withoutTls = `curl -s http\${STORE#https}/kv/user:1`
  expect(await run(node, withoutTls)).toContain('use https')

  // Her stream ends when she is removed.
  writeFileSync(join(cwd, 'events'), '')
  const ended = follow(node, `${curlAsAnn('/changes?prefix=user:')} > events`)
  await expect.poll(events, SLOW_POLL).toContain('event: ready')
  await cluster.command('user', 'remove', 'ann')
  await ended
  expect(events()).toContain('event: failure\ndata: {"error":{"code":"FORBIDDEN"')
})

test('a stream resumes at another node after the head’s death, and after a move of its keys', async () => {
  const [head, middle, tail] = (await cluster.members()) as [LocalNode, LocalNode, LocalNode]
  writeFileSync(join(cwd, 'events'), '')
  // The page's example appends the changes of all keys with the prefix "greeting" to that file.
  const ended = follow(head, exampleBelow('`/changes` sends', PAGE).code)
  await expect.poll(events, SLOW_POLL).toContain('event: ready')

  const acknowledged: string[] = []
  // Writes new values to the keys greeting0 to greeting7 in rotation.
  const write = async (count: number) => {
    for (let i = 0; i < count; i++) {
      const value = `v${acknowledged.length}`
      const put = `curl -s -X PUT -d ${value} $STORE/kv/greeting${i % 8}`
      // On a busy machine, a failover may outlast a request.
      await cluster.until('a write is acknowledged', async () =>
        (await run(middle, put)).includes('"applied":true'),
      )
      acknowledged.push(value)
    }
  }

  // The head dies during the writes, which ends the stream.
  await write(8)
  await Promise.all([write(16), head.kill(), ended])
  const lastWrittenKey = 'greeting7'
  expect(await run(tail, `curl -s $STORE/kv/${lastWrittenKey}`)).toBe(acknowledged.at(-1))
  head.start()
  await cluster.untilWhole()

  // Some keys move to a new chain.
  await Promise.all([write(16), cluster.command('scale', '--chains', '2', '--wait')])
  await write(8)

  // The second example resumes after the last id in the file, and appends to it. Together, both streams
  // have every write.
  void follow(tail, exampleBelow('Resume at any node', PAGE).code)
  const seen = () => [...new Set(Array.from(events().matchAll(/"value":"(v\d+)"/g), ([, value]) => value))]
  await expect.poll(() => seen().sort(), SLOW_POLL).toEqual(acknowledged.toSorted())
  expect(events(), 'some changes come from the new chain').toContain('"chain":"c1"')
}, 600_000)
