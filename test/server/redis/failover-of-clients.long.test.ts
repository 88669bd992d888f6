/**
 * Runs the examples for JavaScript, Python and Ruby from the beginning of docs/using/REDIS.md. Each example
 * becomes a *writer*: a process that increments its own key all the time. The writers' *master* is the node
 * that the sentinels name to them.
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
 * One of these loops follows each example, and uses its variable `redis`. For each increment, it prints the
 * line `<began in ms> <ended in ms> <new number>`, or `failed`.
 */
const JS_LOOP = `
for (;; await new Promise((resolve) => setTimeout(resolve, 50))) {
  const began = Date.now()
  console.log(await redis.incr('key' + process.pid).then((n) => [began, Date.now(), n].join(' '), () => 'failed'))
}`
/** Prints such a line for each message that `subscriber` hears. The message is the time of its `PUBLISH`. */
const JS_SUBSCRIBER_LOOP = `
await subscriber.on('message', (_, began) => console.log(began, Date.now())).subscribe('ticks')
setInterval(() => redis.publish('ticks', Date.now()).catch(() => {}), 50)`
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
/** Turns the settings of the Django example into a `redis`. Django increments only keys that exist. */
const DJANGO_SETUP = `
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

const jsCommand = (code: string) => [process.execPath, '--input-type=module', '-e', code + JS_LOOP]
const pythonCommand = (code: string) => ['/usr/bin/python3', '-c', code + PYTHON_LOOP]

/** Returns the command of each writer that uses sentinels. `first` is the first node in its list. */
const sentinelCommands = (nodes: ThreeNodes, first: string) => ({
  ioredis: jsCommand(nodes.example('**ioredis**', first)),
  'node-redis': jsCommand(nodes.example('**node-redis**', first)),
  'redis-py': pythonCommand(nodes.example('**redis-py**', first)),
  'redis-rb': ['ruby', '-rredis', '-e', nodes.example('**redis-rb**', first) + RUBY_LOOP],
  Django: pythonCommand(nodes.example('**Django**', first) + DJANGO_SETUP),
})

function subscriberCommand(nodes: ThreeNodes, first: string): string[] {
  const code = nodes.example('**ioredis**', first) + nodes.example('**An ioredis subscriber**', first)
  return [process.execPath, '--input-type=module', '-e', code + JS_SUBSCRIBER_LOOP]
}

/**
 * Makes the timeouts of an example 30 times as long. On a busy machine, a failover can take more than two
 * seconds. A writer would then hang up by itself, which looks as if the sentinels had moved it.
 */
const withLongTimeouts = (words: readonly string[]) =>
  words.map((word) => word.replace(/(?<=timeout(?:=|: ))\d+/gi, (time) => `${30 * Number(time)}`))

/** Wraps a command, so that its process resolves `catenary.test` to these addresses, in this order. */
function withDnsName(hosts: readonly string[], words: readonly string[]): string[] {
  const file = join(root, 'a', 'hosts') // any directory of this test would do
  writeFileSync(file, hosts.map((host) => `${host} catenary.test\n`).join(''))
  return ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"', file, ...words]
}

/**
 * Opens a connection that has read a key, so that the sentinels keep naming the same master to this machine.
 * A machine keeps its master only while it has such a connection. The writers do not suffice for that,
 * because they hang up if an answer takes two seconds.
 *
 * @param sentinel - the node that is asked for the master. Default: the node `a`.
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
  get hasWrittenExactlyOnce(): boolean {
    return this.#lines.every((line, i) => line.endsWith(` ${i + 1}`))
  }

  /** Waits for a write that began after this time, or fails the test. @returns how much later it ended. */
  async msUntilWriteAfter(fromMs: number): Promise<number> {
    // The line `failed` gives NaN as its beginning, so it is never found.
    const findWrite = () =>
      this.#lines.map((line) => line.split(' ').map(Number)).find(([beganMs = 0]) => beganMs > fromMs)
    await expect.poll(findWrite, { timeout: 30_000 }).toBeDefined()
    const [, endedMs = 0] = findWrite() ?? []
    return Math.round(endedMs - fromMs)
  }
}

test(
  'writers go on when their master fails, and the time until they write again is printed',
  async () => {
    const nodes = await ThreeNodes.start()
    for (const fault of ['kill', 'freeze', 'cut', 'unplug'] satisfies NodeFault[]) {
      // The master is also the first node in each writer's list, which is the worst case.
      const master = await stayAtMaster(nodes)
      const others = NODE_NAMES.filter((name) => name !== master)
      const hosts = [master, ...others].map((name) => nodes.hostOf(name))
      const dnsCommand = withDnsName(hosts, jsCommand(nodes.example('**One DNS name', master)))
      // A DNS name does not help if the node is frozen or cut off, because it still accepts connections.
      const commands = {
        ...sentinelCommands(nodes, master),
        'ioredis subscriber': subscriberCommand(nodes, master),
        ...((fault === 'kill' || fault === 'unplug') && { 'DNS name': dnsCommand }),
      }
      const writers = Object.entries(commands).map(([name, words]) => ({ name, writer: new Writer(words) }))
      for (const { writer } of writers) await writer.msUntilWriteAfter(Date.now())
      await sleep(300) // a few more writes before the fault

      // Every writer must write again while its old master is away.
      const heal = await nodes.hit(master, fault)
      const hitAtMs = Date.now()
      for (const { name, writer } of writers) {
        const ms = await writer.msUntilWriteAfter(hitAtMs)
        console.log(`${fault}: ${name} writes again after ${ms} ms; ${writer.failures} failed`)
      }

      // The old master returns, and the writers stay at the new one.
      const newMaster = await stayAtMaster(nodes, others[0])
      await heal()
      expect(await nodes.master(), 'the return of a node moves no writer').toBe(newMaster)
      for (const { writer } of writers) {
        await writer.msUntilWriteAfter(Date.now())
        writer.stop()
      }
    }
  },
  STORY_TIMEOUT_MS,
)

test(
  'restarts of nodes other than the master cause no error, no repeated write and no lost message',
  async () => {
    const nodes = await ThreeNodes.start()
    const master = await nodes.master()
    const [subscriber, publisher] = [await nodes.connect(master), await nodes.connect(master)]
    await subscriber.ask('SUBSCRIBE', 'news')
    const others = NODE_NAMES.filter((name) => name !== master)
    const commands = Object.entries(sentinelCommands(nodes, others[0] ?? ''))
    const writers = commands.map(([name, words]) => ({ name, writer: new Writer(withLongTimeouts(words)) }))
    for (const { writer } of writers) await writer.msUntilWriteAfter(Date.now())

    // Each of the other nodes is killed and restarted twice. A message is published while it is down.
    for (const name of [...others, ...others]) {
      const heal = await nodes.hit(name, 'kill')
      expect(await publisher.ask('PUBLISH', 'news', name)).toBe(':1\r\n')
      expect(await subscriber.reply()).toMatch(new RegExp(`\n${name}\r\n$`))
      await heal()
    }
    for (const { writer } of writers) await writer.msUntilWriteAfter(Date.now())
    const disturbed = writers.filter(({ writer }) => !writer.hasWrittenExactlyOnce)
    expect(disturbed.map(({ name }) => name)).toEqual([])
  },
  STORY_TIMEOUT_MS,
)
