/** A load generator process. Its parent sends it one task at a time, and it replies with the measurements. */
import { openTarget } from './open-target.ts'
import { runLoad } from './run-load.ts'
import type { LoadResult, LoadTask } from './task.ts'

export type LoadMessage =
  /** The warm-up is over, and the measurement has begun. */
  | { readonly type: 'span' }
  | { readonly type: 'done'; readonly result: LoadResult }
  | { readonly type: 'failed'; readonly message: string }

const tell = (message: LoadMessage) =>
  new Promise<void>((resolve) => {
    process.send?.(message, undefined, undefined, () => resolve())
  })

async function work(task: LoadTask): Promise<void> {
  try {
    const target = await openTarget(task.target, { retries: task.tolerateErrors })
    setTimeout(() => void tell({ type: 'span' }), task.warmUpMs)
    const result = await runLoad(task, target)
    await target.close()
    await tell({ type: 'done', result })
  } catch (error) {
    await tell({ type: 'failed', message: error instanceof Error ? error.message : String(error) })
  }
}

process.once('disconnect', () => process.exit(0))
process.once('SIGINT', () => {}) // Ctrl-C reaches all processes; this one exits with its parent
process.on('message', (task: LoadTask) => void work(task))
