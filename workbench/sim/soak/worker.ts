/** A thread that runs simulations, one after another. */
import { parentPort } from 'node:worker_threads'
import { simulate } from '../simulate.ts'
import { type SoakWorkerTask, toSoakRunReport } from './task.ts'

parentPort?.on('message', async ({ seed, options }: SoakWorkerTask) => {
  const beganMs = performance.now()
  const result = await simulate({ ...options, seed })
  parentPort?.postMessage(toSoakRunReport(result, performance.now() - beganMs))
})
