/**
 * Makes the disk of a real server slow, without root. The server loads `delayLogSyncs` before its own code.
 * Each sync of its log then reads its delay from a file. Other writes to the disk are not delayed, but no
 * request waits for those.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { readFileOrEmpty } from './process-cpu.ts'

/** The environment variable that names the folder with the delays, one file for each server process. */
export const SYNC_DELAY_FOLDER_VARIABLE = 'SYNC_DELAY_FOLDER'

const fileOf = (folder: string, pid: number) => join(folder, `sync-delay-${pid}`)

export function setSyncDelay(folder: string, { pid, delayMs }: { pid: number; delayMs: number }): void {
  fs.writeFileSync(fileOf(folder, pid), String(delayMs))
}

/** Patches `fs.fdatasync` in this process, to add the delay that `setSyncDelay` has set. */
export function delayLogSyncs(folder: string): void {
  const { fdatasync } = fs
  const delayed = (fd: number, done: fs.NoParamCallback) => {
    const delayMs = Number(readFileOrEmpty(fileOf(folder, process.pid)))
    fdatasync(fd, delayMs > 0 ? (error) => setTimeout(done, delayMs, error) : done)
  }
  Object.assign(fs, { fdatasync: delayed })
}
