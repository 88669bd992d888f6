/** The real implementation of `RunnerTools`: load processes, CPU time and directories. */
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { loadRecords } from './load/load-records.ts'
import { LoadProcesses } from './load/run-load-process.ts'
import { cpuSecondsOf, memoryBytesOf } from './process-cpu.ts'
import type { RunnerTools } from './runner.ts'

/** @param directory - holds the data of the systems, on the file system that is measured. */
export function runnerTools(directory: string): RunnerTools {
  let visits = 0
  const processes = { main: new LoadProcesses(), beside: new LoadProcesses() }
  return {
    load: loadRecords,
    measure: (task, how) => processes[how.isBeside ? 'beside' : 'main'].run(task, how),
    endLoads() {
      for (const some of Object.values(processes)) some.end()
    },
    cpuSeconds: cpuSecondsOf,
    memoryBytes: memoryBytesOf,
    isAlive(pid) {
      try {
        process.kill(pid, 0)
        return true
      } catch {
        return false
      }
    },
    makeDirectory(name) {
      // The number makes the name unique, in case an earlier directory could not be removed.
      const path = join(directory, `${++visits}-${name}`)
      rmSync(path, { recursive: true, force: true })
      mkdirSync(path, { recursive: true })
      return path
    },
    removeDirectory: (path) =>
      rmSync(path, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }),
    wait: (ms, signal) => sleep(ms, undefined, { signal }).catch(() => {}),
    nowMs: () => performance.now(),
  }
}
