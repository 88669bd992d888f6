/** Starts the servers that are compared. Both kinds sync each write to the disk before they answer. */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { resolve } from 'node:path'
import { startLocalNodes } from '../../../server/node/local/local-nodes.ts'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'

export interface Server {
  readonly name: string
  /** The options with which Redis's tools reach it, and log in. */
  readonly words: readonly string[]
  readonly pid: number
  stop(): Promise<unknown>
}

/**
 * Starts one node. Its clients use no TLS, like those of the peer.
 * @param build - the folder of a checkout that has been built.
 */
export async function startBuild(build: string, directory: string): Promise<Server> {
  const entry = resolve(build, 'dist/cli/main.js')
  const settings = [['settings', '--plain-redis', 'on']]
  const cluster = await startLocalNodes({ directory, entry, count: 1, settings })
  const { pid, options } = cluster.node('n1')
  const words = ['-p', `${options.ports['redis-port']}`, '--user', 'app', '-a', cluster.logins.app]
  return { name: build, words, pid: pid ?? 0, stop: () => cluster.kill() }
}

export async function startRedis(directory: string): Promise<Server> {
  execFileSync('redis-server', ['--version']) // throws if it is not installed
  mkdirSync(directory)
  const [port = 0] = await findFreePorts(1)
  const settings = '--bind 127.0.0.1 --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0'
  const args = ['--port', String(port), '--dir', directory, '--save', '', ...settings.split(' ')]
  const child = spawn('redis-server', args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const exit = once(child, 'exit')
  await new Promise((ready, failed) => {
    child.stdout.on('data', (text: Buffer) => text.includes('Ready to accept') && ready(null))
    void exit.then(() => failed(new Error('redis-server has not started')))
  })
  const stop = () => {
    child.kill('SIGKILL')
    return exit
  }
  return { name: 'redis-server', words: ['-p', `${port}`], pid: child.pid ?? 0, stop }
}
