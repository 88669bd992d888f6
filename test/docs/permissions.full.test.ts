/** Tests the service of docs/examples/permissions.mjs: its types, and the whole life of its instances. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startStore } from '../../server/node/local/testing.ts'

const ROOT = join(import.meta.dirname, '../..')
const SERVICE = join(ROOT, 'docs/examples/permissions.mjs')
const LONG_WAIT = { timeout: 120_000 }

async function startInstance(url: string) {
  const child = spawn(process.execPath, [SERVICE], { env: { CATENARY_URL: url, PORT: '0' } })
  onTestFinished(() => void child.kill('SIGKILL'))
  const exited = once(child, 'exit')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  await expect.poll(() => output, LONG_WAIT).toMatch(/listening on port \d+\n/)
  const port = /listening on port (\d+)/.exec(output)?.[1]
  return {
    hasRunJob: () => output.includes('running the job'),
    async edit(user: string) {
      const response = await fetch(`http://127.0.0.1:${port}/edit?user=${user}`)
      const { editor } = (await response.json()) as { editor?: string }
      return editor ?? response.status
    },
    async stop() {
      child.kill('SIGTERM')
      expect(await exited, output).toEqual([0, null])
    },
  }
}

test('the service has no type errors', () => {
  const flags = '--ignoreConfig --noEmit --allowJs --strict --skipLibCheck --module nodenext --types node'
  const { status, stdout } = spawnSync('npx', ['tsc', ...flags.split(' '), SERVICE], { cwd: ROOT })
  expect([String(stdout), status]).toEqual(['', 0])
})

test('instances start before the store, share a limit and a job, and end cleanly', async () => {
  await using store = await startStore()
  const admin = await store.connect({ timeoutMs: LONG_WAIT.timeout })
  const setFlag = (defaultVariant: string) =>
    admin
      .view('flags/')
      .put('new-editor', { state: 'ENABLED', variants: { on: true, off: false }, defaultVariant })
  await Promise.all([admin.view('role:').put('ann', { may: ['edit'] }), setFlag('on')])
  await store.kill('head')

  const start = () => startInstance(store.url)
  const [one, two, early] = await Promise.all([start(), start(), start()])
  await early.stop()
  await store.restart()

  const report = () => admin.view<{ editors: number; token: number }>('jobs/').get('report')
  await expect.poll(report, LONG_WAIT).toMatchObject({ editors: 1 })
  for (const instance of [one, two]) await expect.poll(() => instance.edit('bob'), LONG_WAIT).toBe(403)

  // A counter keeps the expiry that it has. This one has none, so that no minute ends during the test.
  expect(await one.edit('ann')).toBe('new')
  expect((await admin.get('hits:ann'))?.expiresAt).not.toBeNull()
  await Promise.all([admin.put('hits:ann', '8'), setFlag('off')])
  expect([await one.edit('ann'), await two.edit('ann'), await one.edit('ann')]).toEqual(['old', 'old', 429])
  await admin.delete('role:ann')
  expect(await two.edit('ann')).toBe(403)

  const [holder, waiter] = one.hasRunJob() ? [one, two] : [two, one]
  expect([holder.hasRunJob(), waiter.hasRunJob()]).toEqual([true, false])
  await holder.stop()
  await expect.poll(waiter.hasRunJob, LONG_WAIT).toBe(true)
  await expect.poll(report, LONG_WAIT).toMatchObject({ editors: 0 })
  await waiter.stop()
  expect(await admin.get('jobs/lock')).toBeNull()
})
