/** `catenary compare --only losses`: what applications lose when the leaders of their stores die. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { LOSSES_HEAD, type LossRow, lossCells, measureLosses } from '../../compare/losses/run-losses.ts'
import { storesOf } from '../../compare/losses/stores.ts'
import { note, say, table } from '../output.ts'

const KILLS = 10

/** @returns the exit status: 1 if something could not be measured. */
export async function runLosses(options: {
  /** Words in the title of a store or the name of a library; null: all of them. */
  readonly systems: readonly string[] | null
  readonly kills: number | null
  readonly delayMs: number
  readonly out: string
}): Promise<number> {
  const stopping = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => stopping.abort())
  const out = resolve(options.out)
  const directory = join(out, 'data')
  const rows: LossRow[] = []
  let isWhole = true
  for (const store of storesOf(options.delayMs))
    for (const library of store.libraries) {
      const name = `${store.title}: ${library.name}`
      const isWanted =
        options.systems?.some((word) => name.toLowerCase().includes(word.toLowerCase())) ?? true
      if (!isWanted || stopping.signal.aborted) continue
      try {
        const missing = (await store.system.missing()) ?? library.missing?.() ?? null
        if (missing !== null) throw new Error(missing)
        mkdirSync(directory, { recursive: true })
        const { signal } = stopping
        rows.push(
          await measureLosses(store, library, {
            kills: options.kills ?? KILLS,
            directory,
            signal,
            note,
          }),
        )
        writeFileSync(join(out, 'losses.json'), `${JSON.stringify(rows, null, 2)}\n`)
      } catch (error) {
        isWhole = false
        note(`${name}: not measured: ${error instanceof Error ? error.message : error}`)
      } finally {
        rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
      }
    }
  if (rows.length > 0) say(table(LOSSES_HEAD, rows.map(lossCells)))
  return isWhole ? 0 : 1
}
