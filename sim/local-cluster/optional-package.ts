/**
 * Loads packages that only the benchmarks and the torture test use. They are not installed with this program.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** Finds a package next to this program or in the working directory. @returns its file, or null. */
function fileOf(name: string): string | null {
  for (const from of [import.meta.url, join(process.cwd(), 'package.json')])
    try {
      return createRequire(from).resolve(name)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') throw error
    }
  return null
}

const notInstalled = (name: string): string => `${name} is not installed: npm install --no-save ${name}`

/** Returns advice on how to install a missing package, or null if it is installed. */
export const missingPackage = (name: string): string | null =>
  fileOf(name) === null ? notInstalled(name) : null

/** @throws the package is not installed. The message says how to install it. */
export async function loadPackage<Exports>(name: string): Promise<Exports> {
  const file = fileOf(name)
  if (file === null) throw new Error(notInstalled(name))
  return import(pathToFileURL(file).href)
}

export const loadIoredis = (): Promise<typeof import('ioredis')> => loadPackage('ioredis')
