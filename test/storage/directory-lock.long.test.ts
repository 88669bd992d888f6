/** Tests the lock of a data directory between Linux namespaces. Creating them needs root. */
import { type ChildProcess, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { lockDirectory } from '../../storage/directory/directory-lock.ts'
import { startLockHolder } from './lock-holder.ts'

/** These options of `unshare` isolate a process as a container does. */
const UNSHARE = ['--pid', '--net', '--mount', '--uts', '--ipc', '--fork', '--kill-child', '--mount-proc']
const MAY_UNSHARE = spawnSync('unshare', [...UNSHARE, 'true']).status === 0

test.skipIf(!MAY_UNSHARE)(
  'the lock holds between containers that share a volume, until its holder dies',
  async () => {
    const root = fs.mkdtempSync(join(os.tmpdir(), 'catenary-lock-'))
    const started: ChildProcess[] = []
    onTestFinished(() => {
      for (const child of started) child.kill('SIGKILL')
      fs.rmSync(root, { recursive: true })
    })
    const volume = fs.mkdtempSync(join(root, 'volume-'))
    /** Each holder is process 1 of its container, and sees the volume under a path of its own. */
    const startContainer = async () => {
      const path = fs.mkdtempSync(join(root, 'mounted-'))
      const mount = ['sh', '-c', `mount --bind ${volume} ${path} && exec "$@"`, 'sh']
      const child = await startLockHolder(path, ['unshare', ...UNSHARE, ...mount])
      started.push(child)
      return child
    }

    const first = await startContainer()
    // The holder is the only child of `unshare`. This is its id outside the container.
    const holderPid = Number(fs.readFileSync(`/proc/${first.pid}/task/${first.pid}/children`, 'utf8'))
    await expect(startContainer()).rejects.toThrow('is in use by process 1 of')

    // A frozen holder keeps the lock, against another container and against the host.
    process.kill(holderPid, 'SIGSTOP')
    await expect(startContainer()).rejects.toThrow('is in use')
    expect(() => lockDirectory(volume)).toThrow('is in use')

    // After its death, exactly one of three competing containers gets the lock.
    process.kill(holderPid, 'SIGKILL')
    await once(first, 'exit')
    const attempts = await Promise.allSettled([startContainer(), startContainer(), startContainer()])
    expect(attempts.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  },
)
