/** A thread that runs simulations, one after another. */
import { parentPort } from 'node:worker_threads'
import { simulate } from '../simulate.ts'
import { type SeedTask, toSeedReport } from './task.ts'

parentPort?.on('message', async ({ seed, options }: SeedTask) => {
  const began = performance.now()
  const result = await simulate({ ...options, seed })
  parentPort?.postMessage(toSeedReport(result, performance.now() - began))
})
