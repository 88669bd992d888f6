import { existsSync } from 'node:fs'
import { resolve } from 'node:path'

/** Loads the cluster of child processes of a checkout that has been built. Older builds have it in `sim/`. */
export function localClusterOf(checkout: string): Promise<typeof import('../../launcher/local-cluster.ts')> {
  const path = resolve(checkout, 'dist/launcher/local-cluster.js')
  return import(existsSync(path) ? path : resolve(checkout, 'dist/sim/local-cluster/local-cluster.js'))
}
