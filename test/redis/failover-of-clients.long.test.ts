/**
 * Runs the examples at the beginning of docs/REDIS.md. Each writes all the time, while faults hit its own
 * node, which is also the first of its list. The times are printed.
 */
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { passwordOf, root, useNodes } from '../support/nodes.ts'
import { NODE_NAMES, type NodeFault, ThreeNodes } from '../support/three-nodes.ts'

useNodes()

/**
 * Each loop prints when a write began, and when it ended. It prints `failed` instead if the write has failed.
 */
const JS_LOOP = `
for (;; await new Promise((resolve) => setTimeout(resolve, 50))) {
  const began = Date.now()
  console.log(await redis.set('key', 'value').then(() => began + ' ' + Date.now(), () => 'failed'))
}`
const PYTHON_LOOP = `
import time
while True:
    began = time.time()
    try:
        redis.set("key", "value")
        print(began * 1000, time.time() * 1000, flush=True)
    except Exception:
        print("failed", flush=True)
    time.sleep(0.05)`

const node = (code: string) => [process.execPath, '--input-type=module', '-e', code + JS_LOOP]
const python = (code: string) => ['/usr/bin/python3', '-c', code + PYTHON_LOOP]

/** Runs a program that resolves `catenary.test` to these addresses, in this order. */
function withName(hosts: readonly string[], words: readonly string[]): string[] {
  const file = join(root, 'a', 'hosts')
  writeFileSync(file, hosts.map((host) => `${host} catenary.test\n`).join(''))
  return ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"', file, ...words]
}

class Writer {
  readonly #lines: string[] = []
  readonly stop: () => void

  constructor([program = '', ...words]: readonly string[]) {
    const child = spawn(program, words, {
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

  /** Waits for a write that began after this time. @returns how long after it that write has ended. */
  async worksAfter(fromMs: number): Promise<number> {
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
    const own = await nodes.master()
    const hosts = [own, ...NODE_NAMES.filter((name) => name !== own)].map((name) => nodes.hostOf(name))
    const sentinelClients = {
      ioredis: node(nodes.example('**ioredis**', own)),
      'node-redis': node(nodes.example('**node-redis**', own)),
      'redis-py': python(nodes.example('**redis-py**', own)),
    }
    const byName = { 'DNS name': withName(hosts, node(nodes.example('**One DNS name', own))) }
    for (const fault of ['kill', 'freeze', 'cut', 'unplug'] satisfies NodeFault[]) {
      await expect.poll(() => nodes.master(), { timeout: 30_000 }).toBe(own)
      const programs = { ...sentinelClients, ...((fault === 'kill' || fault === 'unplug') && byName) }
      const writers = Object.entries(programs).map(([name, words]) => ({ name, writer: new Writer(words) }))
      for (const { writer } of writers) await writer.worksAfter(Date.now())
      await sleep(300)
      const heal = await nodes.hit(own, fault)
      const hitAtMs = Date.now()
      for (const { name, writer } of writers)
        console.log(
          `${fault}: ${name} writes again after ${await writer.worksAfter(hitAtMs)} ms; ${writer.failures} failed`,
        )
      await heal()
      for (const { writer } of writers) {
        await writer.worksAfter(Date.now())
        writer.stop()
      }
    }
  },
  STORY_TIMEOUT_MS,
)
