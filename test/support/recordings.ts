/** The data directories and backups that the scripts in test/releases have recorded from earlier releases. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'

/** The data of a recorded cluster. Each character of a key or value is one byte. */
export interface Contents {
  readonly strings: Record<string, { value: string; expiresAt?: number }>
  readonly hashes: Record<string, Record<string, string>>
  /** The sets, sorted sets and lists. A member of a sorted set is its score, a space, and its name. */
  readonly collections: Record<string, { type: string; members: string[]; expiresAt?: number }>
  readonly znodes: Record<string, string>
}

const FOLDER = join(import.meta.dirname, '..', 'releases')
const namesIn = (folder: string) =>
  readdirSync(join(FOLDER, folder)).flatMap((file) => /^(.*)\.tar\.gz$/.exec(file)?.[1] ?? [])

/** The recordings with `coordinator-1`, `n1` and `all.backup`. From 0.3.0 on, they also have a `node`. */
export const RELEASES = namesIn('.')
/** The recordings with the nodes `a`, `b` and `c`. */
export const THREE_NODES = namesIn('three-nodes').map((name) => `three-nodes/${name}`)

/**
 * Unpacks a recording for one test. `users` maps names to passwords. `inFlight` has the strings that were
 * being written when the nodes were killed.
 */
export function unpack(recording: string) {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-recording-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  execFileSync('tar', ['-xzf', join(FOLDER, `${recording}.tar.gz`), '-C', directory])
  const recorded = JSON.parse(readFileSync(join(directory, 'contents.json'), 'utf8'))
  const { users = {}, inFlight = {}, ...rest } = recorded
  // The oldest recordings have no collections.
  const contents: Contents = { collections: {}, ...rest }
  expect(Object.keys(contents.strings), `the strings of ${recording}`).not.toEqual([])

  /** Compares every key and znode. A write that was in flight may be missing, but may not be wrong. */
  const expectContents = (found: Contents) => {
    const applied = Object.entries(inFlight).filter(([key]) => key in found.strings)
    const strings = { ...contents.strings, ...Object.fromEntries(applied) }
    expect(found, recording).toEqual({ ...contents, strings })
  }
  return { directory, contents, users, inFlight, expectContents }
}

/** Returns the path and the content of every file below a directory. */
export const filesIn = (directory: string) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => join(file.parentPath, file.name))
    .map((path) => [path, readFileSync(path, 'base64')])
