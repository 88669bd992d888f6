import { randomBytes } from 'node:crypto'
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { residentBytes } from '../../../runtime/resident-bytes.ts'
import { nodeEventLoop } from '../../../transport/node-timers.ts'
import type { ProcessFacts, RedisListenerEnvironment } from './environment.ts'

/**
 * Gives the Redis listener the real timers, clocks and random numbers of Node.js. The simulator passes its
 * own instead.
 */
export const nodeRedisListenerEnvironment: RedisListenerEnvironment = {
  ...nodeEventLoop,
  rng: { next: () => Math.random() },
  randomBytes: (count) => randomBytes(count),
  processFacts,
}

const MICROSECONDS_PER_SECOND = 1e6

function processFacts(): ProcessFacts {
  const { user, system } = process.cpuUsage()
  return {
    pid: process.pid,
    os: `${process.platform} ${process.arch}`,
    executable: process.execPath,
    uptimeSeconds: Math.floor(process.uptime()),
    residentBytes: residentBytes(),
    heapUsedBytes: getHeapStatistics().used_heap_size,
    machineMemoryBytes: totalmem(),
    userCpuSeconds: user / MICROSECONDS_PER_SECOND,
    systemCpuSeconds: system / MICROSECONDS_PER_SECOND,
  }
}
