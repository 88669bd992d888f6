/** Tests how a comparison reads the CPU time of a process, and limits it with a control group of Linux. */
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type CpuQuotaGroups, openCpuQuotaGroups } from '../../../../workbench/compare/cpu-quota.ts'
import { readCpuSeconds } from '../../../../workbench/compare/process-cpu.ts'

const hasProc = existsSync('/proc/self/stat')
const LINUX_PID_MAX = 2 ** 22

/** Starts a process that uses a whole core until the test ends, and returns its id. */
function startBusyProcess(): number {
  const child = spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' })
  onTestFinished(() => void child.kill('SIGKILL'))
  return child.pid ?? expect.fail('the process did not start')
}

/** Returns the share of a core that a process uses during the next second. */
async function measureCpuShare(pid: number): Promise<number> {
  const cpuSeconds = () => readCpuSeconds(pid) ?? expect.fail('the process has ended')
  const cpuSecondsBefore = cpuSeconds()
  const beganMs = performance.now()
  await sleep(1000)
  const usedMs = (cpuSeconds() - cpuSecondsBefore) * 1000
  return usedMs / (performance.now() - beganMs)
}

describe.runIf(hasProc)('CPU time of a process', () => {
  test('grows while the process works', async () => {
    const pid = startBusyProcess()
    await expect.poll(() => readCpuSeconds(pid)).toBeGreaterThan(0.1)
  })

  test('is unknown if the process does not exist', () => {
    expect(readCpuSeconds(LINUX_PID_MAX + 1)).toBeNull()
  })
})

describe('a CPU quota', () => {
  test('limits a process through a control group, which `close` removes', async ({ skip }) => {
    let quota: CpuQuotaGroups
    try {
      quota = openCpuQuotaGroups()
    } catch (error) {
      // Not every machine lets us create control groups.
      expect(String(error)).toMatch(/control group/)
      return skip(String(error))
    }
    onTestFinished(() => quota.close())
    const pid = startBusyProcess()

    const groupName = 'spinning'
    const percentOfCore = 20
    quota.limit(groupName, pid, percentOfCore)
    const folder = join(groupRoot(quota.version), groupOfProcess(pid, quota.version))
    expect(folder).toContain(groupName)
    // The threshold is above the quota, because the accounting of CPU time is coarse.
    expect(await measureCpuShare(pid)).toBeLessThan(0.35)

    quota.close()
    expect(existsSync(folder)).toBe(false)
  })

  test('is refused with a reason on a machine without usable control groups', () => {
    const folder = mkdtempSync(join(tmpdir(), 'catenary-quota-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const [mountsPath, ownGroupsPath] = [join(folder, 'mounts'), join(folder, 'groups')]
    const open = () => openCpuQuotaGroups({ mountsPath, ownGroupsPath })

    // The files that list the mounts and the groups do not exist.
    expect(open).toThrow('CPU cannot be limited: no control group with a cpu controller is mounted')

    // They exist, but no control group is mounted.
    writeFileSync(mountsPath, '/dev/vda / ext4 rw 0 0\n')
    writeFileSync(ownGroupsPath, '0::/\n')
    expect(open).toThrow('no control group with a cpu controller is mounted')

    // One is mounted, but at a path where not even root can create a folder.
    writeFileSync(mountsPath, 'cgroup /proc/self/fdinfo cgroup rw,cpu 0 0\n')
    writeFileSync(ownGroupsPath, '1:cpu:/\n')
    expect(open).toThrow('no control group can be made here: version 1 at')
  })
})

/** Returns where the control groups with the CPU controller are mounted. */
function groupRoot(version: 1 | 2): string {
  for (const line of readFileSync('/proc/self/mounts', 'utf8').split('\n')) {
    const [, mountPoint, type, flags] = line.split(' ')
    const hasCpu = version === 1 ? type === 'cgroup' && flags?.split(',').includes('cpu') : type === 'cgroup2'
    if (hasCpu && mountPoint !== undefined) return mountPoint
  }
  throw new Error('no CPU controller is mounted')
}

/** Returns the path of a process's control group, relative to that mount. */
function groupOfProcess(pid: number, version: 1 | 2): string {
  for (const line of readFileSync(`/proc/${pid}/cgroup`, 'utf8').split('\n')) {
    const [hierarchyId, controllers, path] = line.split(':')
    const hasCpu = version === 1 ? controllers?.split(',').includes('cpu') : hierarchyId === '0'
    if (hasCpu && path !== undefined) return path
  }
  throw new Error(`process ${pid} is in no control group`)
}
