/** Cuts short, deletes and sets back the files of a data server that is down. */
import type { Rng } from '../kernel/rng.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

export const FILE_LOSSES = [
  'cut-log',
  'rotten-log',
  'delete-log',
  'delete-stores',
  'delete-all',
  'old-log',
  'old-stores',
  'old-machine',
] as const
export type FileLoss = (typeof FILE_LOSSES)[number]

export type CopyOfFiles = ReturnType<SimDataServer['copyFiles']>

/** @param copy - the old copy that is put back, if the loss needs one. */
export function loseFiles(server: SimDataServer, loss: FileLoss, copy: CopyOfFiles, rng: Rng): void {
  server.process.note(loss)
  switch (loss) {
    case 'cut-log':
      return server.cutLogShort(rng.pick([rng.fraction(), 0.9, 0.99]))
    case 'rotten-log':
      // The real log finds the bad record at the next start. The server then counts as damaged in each chain.
      for (const chain of server.stores.keys()) server.damage.mark(chain, 'its log is damaged')
      return server.cutLogShort(rng.fraction())
    case 'delete-log':
      return server.cutLogShort(0)
    case 'delete-stores':
      for (const store of server.stores.values()) store.wipe()
      return
    case 'delete-all':
      return server.wipe()
    case 'old-log':
      return copy.log()
    case 'old-stores':
      return copy.stores()
    case 'old-machine':
      return copy.machine()
  }
}
