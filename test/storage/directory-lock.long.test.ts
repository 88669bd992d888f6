import { type ChildProcess, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { lockDirectory } from '../../storage/directory/directory-lock.ts'
import { startLockHolder } from './lock-holder.ts'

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
    const container = async () => {
      const path = fs.mkdtempSync(join(root, 'mounted-'))
      const mount = ['sh', '-c', `mount --bind ${volume} ${path} && exec "$@"`, 'sh']
      const child = await startLockHolder(path, ['unshare', ...UNSHARE, ...mount])
      started.push(child)
      return child
    }

    const first = await container()
    const holder = Number(fs.readFileSync(`/proc/${first.pid}/task/${first.pid}/children`, 'utf8'))
    await expect(container()).rejects.toThrow('is in use by process 1 of')
    process.kill(holder, 'SIGSTOP')
    await expect(container()).rejects.toThrow('is in use')
    expect(() => lockDirectory(volume)).toThrow('is in use')
    process.kill(holder, 'SIGKILL')
    await once(first, 'exit')

    const attempts = await Promise.allSettled([container(), container(), container()])
    expect(attempts.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  },
)
