/** Starts the servers that are compared. Both kinds sync each write to the disk before they answer. */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { resolve } from 'node:path'
import { findFreePorts } from '../../../launcher/free-ports.ts'
import { localClusterOf } from '../local-cluster-of.ts'

export interface Server {
  readonly name: string
  readonly port: number
  readonly pid: number
  stop(): Promise<unknown>
}

/** Starts a chain of one replica. @param build - the folder of a checkout that has been built. */
export async function startBuild(build: string, directory: string, isProxy: boolean): Promise<Server> {
  const built = (path: string) => resolve(build, 'dist', path)
  const { startLocalCluster } = await localClusterOf(build)
  const cluster = await startLocalCluster({
    directory,
    entry: built('cli/main.js'),
    coordinators: 1,
    servers: 1,
    replication: 1,
    redis: isProxy ? 'proxy' : 'cluster',
  })
  const pid = cluster.process('n1').pid ?? 0
  return { name: build, port: cluster.redisPort('n1'), pid, stop: () => cluster.kill() }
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
  return { name: 'redis-server', port, pid: child.pid ?? 0, stop }
}
