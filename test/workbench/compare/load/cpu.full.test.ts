import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type CpuQuotaGroups, openCpuQuotaGroups } from '../../../../workbench/compare/cpu-quota.ts'
import { readCpuSeconds } from '../../../../workbench/compare/process-cpu.ts'

const hasProc = existsSync('/proc/self/stat')
const spin = () => spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' })

describe('CPU time of a process', () => {
  test.runIf(hasProc)('grows while the process works, and is unknown if it does not exist', async () => {
    const child = spin()
    try {
      const pid = child.pid ?? 0
      await expect.poll(() => readCpuSeconds(pid)).toBeGreaterThan(0.1)
    } finally {
      child.kill('SIGKILL')
    }
    // Linux has no process id above 2^22.
    expect(readCpuSeconds(2 ** 22 + 1)).toBeNull()
  })
})

describe('a CPU quota', () => {
  test('bounds a process where control groups can be written, else says why it cannot', async () => {
    let quota: CpuQuotaGroups
    try {
      quota = openCpuQuotaGroups()
    } catch (error) {
      return expect(String(error)).toMatch(/control group/)
    }
    const child = spin()
    try {
      quota.limit('spinning', child.pid ?? 0, 20)
      const folder = join(groupRoot(quota.version), ownGroup(child.pid ?? 0, quota.version))
      expect(folder).toContain('spinning')
      const [before, beganMs] = [readCpuSeconds(child.pid ?? 0) ?? 0, performance.now()]
      await sleep(1000)
      const share = ((readCpuSeconds(child.pid ?? 0) ?? 0) - before) / ((performance.now() - beganMs) / 1000)
      // The quota is 20 % of a core. The bound allows for the coarse accounting of CPU time.
      expect(share).toBeLessThan(0.35)
      quota.close()
      expect(existsSync(folder)).toBe(false)
    } finally {
      child.kill('SIGKILL')
      quota.close()
    }
  })

  test('a machine without control groups gets a reason', () => {
    const folder = mkdtempSync(join(tmpdir(), 'catenary-quota-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const [mounts, ownGroups] = [join(folder, 'mounts'), join(folder, 'groups')]
    const open = () => openCpuQuotaGroups({ mounts, ownGroups })
    expect(open).toThrow('CPU cannot be limited: no control group with a cpu controller is mounted')
    writeFileSync(mounts, '/dev/vda / ext4 rw 0 0\n')
    writeFileSync(ownGroups, '0::/\n')
    expect(open).toThrow('no control group with a cpu controller is mounted')
    writeFileSync(mounts, 'cgroup /proc/self/fdinfo cgroup rw,cpu 0 0\n')
    writeFileSync(ownGroups, '1:cpu:/\n')
    expect(open).toThrow('no control group can be made here: version 1 at')
  })
})

/** Returns where the control groups with the CPU controller are mounted. */
const groupRoot = (version: 1 | 2) =>
  readFileSync('/proc/self/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' '))
    .find(([, , type, flags = '']) =>
      version === 1 ? type === 'cgroup' && flags.split(',').includes('cpu') : type === 'cgroup2',
    )?.[1] ?? ''

/** Returns the path of a process's control group, relative to that mount. */
const ownGroup = (pid: number, version: 1 | 2) =>
  readFileSync(`/proc/${pid}/cgroup`, 'utf8')
    .split('\n')
    .map((line) => line.split(':'))
    .find(([number, controllers = '']) =>
      version === 1 ? controllers.split(',').includes('cpu') : number === '0',
    )?.[2] ?? ''
