import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'

const BUILT_LOCK = join(import.meta.dirname, '../../dist/storage/directory/directory-lock.js')

/**
 * Starts a process that locks a directory and keeps the lock.
 *
 * @param wrapper - a command that runs the process, such as `unshare`.
 * @throws with the message of that process, if it gets no lock.
 */
export async function startLockHolder(directory: string, wrapper: string[] = []): Promise<ChildProcess> {
  const script = `
    const { lockDirectory } = await import(${JSON.stringify(BUILT_LOCK)})
    try {
      lockDirectory(${JSON.stringify(directory)})
      setInterval(() => {}, 1000)
      console.log('locked')
    } catch (error) {
      console.log(error.message)
    }`
  const [command, ...args] = [...wrapper, process.execPath, '--input-type=module', '-e', script]
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const [said] = await Promise.race([once(child.stdout, 'data'), once(child, 'close')])
  if (String(said).trim() === 'locked') return child
  throw new Error(String(said))
}
