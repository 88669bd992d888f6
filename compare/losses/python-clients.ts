/** Client libraries of Python: a process of its own has the client, and takes and answers lines. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { outputOf } from '../systems/installed.ts'
import { type Library, TAG, type Witness } from './libraries.ts'

/** The second one has Debian's modules, also where another Python stands first in PATH. */
const PYTHONS = ['python3', '/usr/bin/python3']

/**
 * Takes `id write key mark` and `id read key`, answers `id ok [text]`, `id none` and `id failed`, in any
 * order. What is defined before it: `write(key, mark)`, and `read(key)`, which gives bytes or None.
 */
const WORKER = `
import sys
from concurrent.futures import ThreadPoolExecutor

def answer(id, operation, key, mark=''):
    try:
        if operation == 'write':
            write(key, mark + ' ')
            said = 'ok'
        else:
            found = read(key)
            said = 'none' if found is None else 'ok ' + found.decode()
    except Exception:
        said = 'failed'
    # One write for a line: others answer at the same time.
    sys.stdout.write(id + ' ' + said + '\\n')
    sys.stdout.flush()

print('ready', flush=True)
with ThreadPoolExecutor(16) as threads:
    for line in sys.stdin:
        threads.submit(answer, *line.split())
`

const REDIS = `
import sys
from redis.cluster import ClusterNode, RedisCluster

nodes = [endpoint.split(':') for endpoint in sys.argv[1:]]
client = RedisCluster(startup_nodes=[ClusterNode(host, int(port)) for host, port in nodes])
write, read = client.append, client.get
`

const KAZOO = `
import sys
from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

client = KazooClient(hosts=','.join(sys.argv[1:]))
client.start()

def write(key, mark):
    client.create('/' + key, mark.encode())

def read(key):
    try:
        return client.get('/' + key)[0]
    except NoNodeError:
        return None
`

/** @param client - connects, and defines what the worker calls. */
function pythonLibrary(names: { name: string; module: string }, client: string, tag: string): Library {
  const { name, module } = names
  const python = () => PYTHONS.find((program) => outputOf(program, ['-c', `import ${module}`]) !== null)
  const advice = `no python3 here has the module ${module}: apt-get install python3-${module}, or pip install ${module}`
  return {
    name,
    appends: tag !== '',
    missing: () => (python() === undefined ? advice : null),
    open: (endpoints) => openWorker(python() ?? 'python3', client + WORKER, tag, endpoints),
  }
}

export const redisPy = pythonLibrary({ name: 'redis-py', module: 'redis' }, REDIS, TAG)
export const kazoo = pythonLibrary({ name: 'kazoo', module: 'kazoo' }, KAZOO, '')

async function openWorker(
  program: string,
  source: string,
  tag: string,
  endpoints: readonly string[],
): Promise<Witness> {
  const worker = spawn(program, ['-c', source, ...endpoints], { stdio: ['pipe', 'pipe', 'ignore'] })
  const waiting = new Map<number, { resolve(text: string | null): void; reject(error: Error): void }>()
  const lines = createInterface({ input: worker.stdout })
  let ids = 0
  worker.stdin.on('error', () => {}) // It has ended, and those who wait are told below.
  const isReady = await Promise.race([
    once(lines, 'line').then(() => true),
    once(worker, 'close').then(() => false),
  ])
  if (!isReady) throw new Error(`${program} ended before its client was connected`)
  lines.on('line', (line) => {
    const [id, outcome, ...text] = line.split(' ')
    const asked = waiting.get(Number(id))
    waiting.delete(Number(id))
    if (outcome === 'failed') asked?.reject(new Error(`${program}: a request failed`))
    else asked?.resolve(outcome === 'none' ? null : text.join(' '))
  })
  worker.once('close', () => {
    for (const asked of waiting.values()) asked.reject(new Error(`${program} has ended`))
  })
  const ask = (...words: string[]) =>
    new Promise<string | null>((resolve, reject) => {
      if (!worker.stdin.writable) return reject(new Error(`${program} has ended`))
      waiting.set(++ids, { resolve, reject })
      worker.stdin.write(`${ids} ${words.join(' ')}\n`)
    })
  return {
    write: (key, mark) => ask('write', tag + key, mark.trim()),
    read: (key) => ask('read', tag + key),
    close: () => {
      worker.kill('SIGKILL')
    },
  }
}
