/**
 * The torture gives its nodes names, so that their lookups can fail. Its clients must use the same name
 * server. So the whole program runs in a mount namespace in which it may replace /etc/resolv.conf.
 */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { runSystemCommand } from './system-command.ts'

const MARK = 'TORTURE_HAS_OWN_MOUNTS'

export const hasOwnMounts = (): boolean => process.env[MARK] === '1'

export const mayHaveOwnMounts = (): boolean => spawnSync('unshare', ['-m', 'true']).status === 0

/** Runs this program again in a new mount namespace. @returns its exit status. */
export async function runAgainWithOwnMounts(): Promise<number> {
  const child = spawn('unshare', ['-m', '--propagation', 'private', ...process.argv], {
    stdio: 'inherit',
    env: { ...process.env, [MARK]: '1' },
  })
  process.on('SIGINT', () => {}) // the terminal sends it to the child, too
  process.on('SIGTERM', () => child.kill('SIGTERM'))
  const [status] = await once(child, 'exit')
  return status ?? 1
}

/** Hides the names of our network namespaces from other programs, which could not open them. */
export async function hideNamespaces(): Promise<void> {
  await runSystemCommand('mount', ['--mkdir', '-t', 'tmpfs', 'tmpfs', '/run/netns'])
}
