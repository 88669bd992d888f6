/**
 * Runs scripts of kazoo, the ZooKeeper client for Python, against our coordinators. The checks are in the
 * scripts, which print "all is well" when all have passed.
 */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, test } from 'vitest'
import { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { Ensemble, eventually } from '../coordinator/process/ensemble.ts'
import { CertificateAuthority } from '../support/certificates.ts'
import { withCoordinators } from '../support/coordinators.ts'

/** Debian's module belongs to Debian's interpreter, which need not be the first in PATH. */
const PYTHON = '/usr/bin/python3'
const KAZOO_MISSING = 'python3-kazoo is not installed; run scripts/install-test-servers.sh'
const scriptAt = (name: string) => join(import.meta.dirname, name)

function runPython(args: readonly string[]): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(PYTHON, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    let output = ''
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString()
      })
    }
    child.once('error', (error) => reject(new Error(KAZOO_MISSING, { cause: error })))
    child.once('close', (code) => resolve({ code, output }))
  })
}

async function requireKazoo(): Promise<void> {
  if ((await runPython(['-c', 'import kazoo'])).code !== 0) throw new Error(KAZOO_MISSING)
}

test('ephemerals, sequential znodes, watches and recipes work with kazoo', async () => {
  await requireKazoo()
  await withCoordinators(async ({ addresses }) => {
    const { code, output } = await runPython([scriptAt('kazoo-smoke.py'), addresses.join(',')])
    console.log(output)
    expect(code, output).toBe(0)
    expect(output).toContain('all is well')
  })
})

// kazoo polls only the socket, so it would miss a reply that OpenSSL has already buffered.
test('kazoo over TLS does not hang on a packet that has already arrived', async () => {
  await requireKazoo()
  const authority = new CertificateAuthority()
  const files = { ...authority.sign('/CN=coordinator'), ca: authority.cert, mutual: false }
  const tls = new ProcessTlsCertificates(files, pino({ level: 'silent' }))
  const ensemble = await Ensemble.prepare(1, { tls })
  try {
    await ensemble.up(1)
    await eventually('the coordinator leads', () => ensemble.at(1).status().role === 'leader')
    const { host, port } = ensemble.addressOf(1)
    const { code, output } = await runPython([scriptAt('kazoo-tls.py'), `${host}:${port}`, authority.cert])
    expect(code, output).toBe(0)
    expect(output).toContain('all is well')
  } finally {
    await ensemble.stop()
    tls.close()
    authority.remove()
  }
})
