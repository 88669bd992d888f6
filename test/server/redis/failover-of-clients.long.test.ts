/**
 * Runs the examples at the beginning of docs/using/REDIS.md. Each client writes all the time, while faults
 * hit its own node (its master, and the first node of its list), or while the other nodes restart. The time
 * until it writes again is printed.
 */
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { STORY_TIMEOUT_MS } from '../../support/cluster.ts'
import { passwordOf, root, useNodes } from '../../support/nodes.ts'
import { NODE_NAMES, type NodeFault, ThreeNodes } from '../../support/three-nodes.ts'

useNodes()

/**
 * Each loop increments its own key, and prints when that began, when it ended, and the new number. It prints
 * `failed` instead if the write has failed.
 */
const JS_LOOP = `
for (;; await new Promise((resolve) => setTimeout(resolve, 50))) {
  const began = Date.now()
  console.log(await redis.incr('key' + process.pid).then((n) => [began, Date.now(), n].join(' '), () => 'failed'))
}`
const PYTHON_LOOP = `
import time
while True:
    began = time.time()
    try:
        number = redis.incr("key%d" % os.getpid())
        print(began * 1000, time.time() * 1000, number, flush=True)
    except Exception:
        print("failed", flush=True)
    time.sleep(0.05)`
const DJANGO = `
from django.conf import settings
settings.configure(CACHES=CACHES, DJANGO_REDIS_CONNECTION_FACTORY=DJANGO_REDIS_CONNECTION_FACTORY)
from django.core.cache import cache as redis
redis.clear()
redis.set("key%d" % os.getpid(), 0, None)`
const RUBY_LOOP = `
$stdout.sync = true
loop do
  began = Time.now.to_f
  number = redis.incr("key#{Process.pid}") rescue nil
  puts(number ? "#{began * 1000} #{Time.now.to_f * 1000} #{number}" : 'failed')
  sleep 0.05
end`

const nodeCommand = (code: string) => [process.execPath, '--input-type=module', '-e', code + JS_LOOP]
const pythonCommand = (code: string) => ['/usr/bin/python3', '-c', code + PYTHON_LOOP]

const sentinelClients = (nodes: ThreeNodes, first: string) => ({
  ioredis: nodeCommand(nodes.example('**ioredis**', first)),
  'node-redis': nodeCommand(nodes.example('**node-redis**', first)),
  'redis-py': pythonCommand(nodes.example('**redis-py**', first)),
  'redis-rb': ['ruby', '-rredis', '-e', nodes.example('**redis-rb**', first) + RUBY_LOOP],
  Django: pythonCommand(nodes.example('**Django**', first) + DJANGO),
})

/**
 * Makes the timeouts of an example 30 times as long. On a busy machine, a failover can take more than two
 * seconds. A client would then hang up by itself, which looks as if the sentinels had moved it.
 */
const withLongTimeouts = (words: readonly string[]) =>
  words.map((word) => word.replace(/(?<=timeout(?:=|: ))\d+/gi, (time) => `${30 * Number(time)}`))

/** Wraps a command, so that its process resolves `catenary.test` to these addresses, in this order. */
function withDnsName(hosts: readonly string[], words: readonly string[]): string[] {
  const file = join(root, 'a', 'hosts')
  writeFileSync(file, hosts.map((host) => `${host} catenary.test\n`).join(''))
  return ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"', file, ...words]
}

/**
 * Opens a connection that has read a key, so that the sentinels keep naming the same master to our address.
 * The writers do not suffice for that, because they hang up if an answer takes two seconds.
 *
 * @returns that master.
 */
async function stayAtMaster(nodes: ThreeNodes, sentinel?: string): Promise<string> {
  const master = await nodes.master(sentinel)
  await (await nodes.connect(master)).ask('GET', 'key')
  return master
}

/** A process that runs one of the loops above, and the lines that it has printed. */
class Writer {
  readonly #lines: string[] = []
  readonly stop: () => void

  constructor([executable = '', ...words]: readonly string[]) {
    const child = spawn(executable, words, {
      env: { ...process.env, PASSWORD: passwordOf('app') },
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    createInterface(child.stdout).on('line', (line) => this.#lines.push(line))
    this.stop = () => child.kill('SIGKILL')
    onTestFinished(this.stop)
  }

  get failures(): number {
    return this.#lines.filter((line) => line === 'failed').length
  }

  /** Whether every write so far has been answered, and has happened once. */
  get isFlawless(): boolean {
    return this.#lines.every((line, i) => line.endsWith(` ${i + 1}`))
  }

  /** Waits for a write that began after this time, or fails the test. @returns how much later it ended. */
  async msUntilWriteAfter(fromMs: number): Promise<number> {
    const find = () =>
      this.#lines.map((line) => line.split(' ').map(Number)).find(([beganMs = 0]) => beganMs > fromMs)
    await expect.poll(find, { timeout: 30_000 }).toBeDefined()
    return Math.round((find()?.[1] ?? 0) - fromMs)
  }
}

test(
  'applications go on when their own node fails',
  async () => {
    const nodes = await ThreeNodes.start()
    for (const fault of ['kill', 'freeze', 'cut', 'unplug'] satisfies NodeFault[]) {
      const own = await stayAtMaster(nodes)
      const others = NODE_NAMES.filter((name) => name !== own)
      const hosts = [own, ...others].map((name) => nodes.hostOf(name))
      const dnsClient = { 'DNS name': withDnsName(hosts, nodeCommand(nodes.example('**One DNS name', own))) }
      // A DNS name does not help if the node is frozen or cut off, because it still accepts connections.
      const commands = {
        ...sentinelClients(nodes, own),
        ...((fault === 'kill' || fault === 'unplug') && dnsClient),
      }
      const writers = Object.entries(commands).map(([name, words]) => ({ name, writer: new Writer(words) }))
      for (const { writer } of writers) await writer.msUntilWriteAfter(Date.now())
      await sleep(300)

      // Every client must write again while its node is away.
      const heal = await nodes.hit(own, fault)
      const hitAtMs = Date.now()
      for (const { name, writer } of writers)
        console.log(
          `${fault}: ${name} writes again after ${await writer.msUntilWriteAfter(hitAtMs)} ms; ${writer.failures} failed`,
        )

      // The node returns, and the clients go on at their new master.
      const newMaster = await stayAtMaster(nodes, others[0])
      await heal()
      expect(await nodes.master(), 'the return of a node moves no client').toBe(newMaster)
      for (const { writer } of writers) {
        await writer.msUntilWriteAfter(Date.now())
        writer.stop()
      }
    }
  },
  STORY_TIMEOUT_MS,
)

test(
  'restarts of the other nodes cause no error, no repeated write and no lost message',
  async () => {
    const nodes = await ThreeNodes.start()
    const own = await nodes.master()
    const [subscriber, publisher] = [await nodes.connect(own), await nodes.connect(own)]
    await subscriber.ask('SUBSCRIBE', 'news')
    const others = NODE_NAMES.filter((name) => name !== own)
    const commands = Object.entries(sentinelClients(nodes, others[0] ?? ''))
    const writers = commands.map(([name, words]) => ({ name, writer: new Writer(withLongTimeouts(words)) }))
    for (const { writer } of writers) await writer.msUntilWriteAfter(Date.now())
    for (const name of [...others, ...others]) {
      const heal = await nodes.hit(name, 'kill')
      expect(await publisher.ask('PUBLISH', 'news', name)).toBe(':1\r\n')
      expect(await subscriber.reply()).toMatch(new RegExp(`\n${name}\r\n$`))
      await heal()
    }
    for (const { writer } of writers) await writer.msUntilWriteAfter(Date.now())
    expect(writers.filter(({ writer }) => !writer.isFlawless).map(({ name }) => name)).toEqual([])
  },
  STORY_TIMEOUT_MS,
)
