import { readFileSync } from 'node:fs'

let cachedVersion: string | null = null

/**
 * Returns the version of the catenary package, not of an application that contains it. Works from the sources
 * and from dist.
 */
export function packageVersion(): string {
  cachedVersion ??= readVersion()
  return cachedVersion
}

function readVersion(): string {
  for (const path of ['../package.json', '../../package.json']) {
    try {
      const { name, version } = JSON.parse(readFileSync(new URL(path, import.meta.url), 'utf8'))
      if (name === 'catenary') return version
    } catch {
      // the file is not at this path, so try the other one
    }
  }
  return 'unknown'
}
