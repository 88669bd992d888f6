import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'

let cachedVersion: string | null = null

/**
 * Returns the version of the catenary package, not of an application that contains it. Works from the sources
 * and from dist.
 */
export function packageVersion(): string {
  cachedVersion ??= findPackage()?.version ?? 'unknown'
  return cachedVersion
}

/** Returns the directory that holds the package.json of the catenary package, or null if there is none. */
export const packageDirectory = (): string | null => findPackage()?.directory ?? null

function findPackage(): { readonly directory: string; readonly version: string } | null {
  // The first path is right for the sources, and the second for dist.
  for (const path of ['../package.json', '../../package.json']) {
    try {
      const file = fileURLToPath(new URL(path, import.meta.url))
      const { name, version } = JSON.parse(readFileSync(file, 'utf8'))
      if (name === 'catenary') return { directory: dirname(file), version }
    } catch {
      // The file is not at this path, so try the other one.
    }
  }
  return null
}
