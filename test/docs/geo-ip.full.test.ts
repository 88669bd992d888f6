/** Tests docs/examples/geo-ip.mjs with a real table of ranges, which NOTICE credits. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { expect, test } from 'vitest'
import { startStore } from '../../server/node/local/testing.ts'
import { catenary } from '../cli/run-catenary.ts'

const ROOT = join(import.meta.dirname, '../..')
const EXAMPLE = join(ROOT, 'docs/examples/geo-ip.mjs')
const TABLE = join(ROOT, 'node_modules/@ip-location-db/asn-country/asn-country-ipv4-num.csv')
const TIMEOUT_MS = 120_000

const toAddress = (number: number) => [24, 16, 8, 0].map((shift) => (number >>> shift) & 255).join('.')

/**
 * Splits every hundredth range, and gives both halves the country ZZ. That changes one row, and adds another.
 * With only the first of these, the range's last address would have no country.
 */
function editTable(lines: readonly string[]) {
  const addresses: string[] = []
  const countries: string[] = []
  const edited = lines.map((line, i) => {
    const [from, to, country = ''] = line.split(',')
    if (i % 100 !== 0 || from === to) return line
    addresses.push(toAddress(Number(from)), toAddress(Number(to)))
    countries.push(country, country)
    return `${from},${from},ZZ\n${Number(from) + 1},${to},ZZ`
  })
  return { text: edited.join('\n'), addresses, countries }
}

test('no lookup sees a mixture while the table is replaced and the head is killed', {
  timeout: 300_000,
}, async () => {
  await using store = await startStore({ replicas: 3 })
  const [, options = ''] = /catenary import ranges\.csv (.*)/.exec(readFileSync(EXAMPLE, 'utf8')) ?? []
  const load = (file: string, ...more: string[]) =>
    catenary([
      'import',
      file,
      ...options.replaceAll("'", '').split(' '),
      ...more,
      '--url',
      store.url,
      '--timeout',
      '2m',
    ])
  const lines = readFileSync(TABLE, 'utf8').trim().split('\n')
  expect((await load(TABLE)).stderr).toContain(`${lines.length} written, 0 deleted`)

  const { openGeoIp } = await import(EXAMPLE)
  const client = await store.connect({ timeoutMs: TIMEOUT_MS })
  const geoIp = await openGeoIp(client)
  expect(await geoIp.countriesOf(['1.0.0.1', '8.8.8.8', '10.0.0.1', '0.0.0.0'])).toEqual([
    'AU',
    'US',
    null,
    null,
  ])

  const { text, addresses, countries } = editTable(lines)
  const editedFile = join(store.directory, 'edited.csv')
  writeFileSync(editedFile, text)
  async function lookUpVersion() {
    const found = await geoIp.countriesOf(addresses)
    if (isDeepStrictEqual(found, countries)) return 'original'
    return found.every((country: string) => country === 'ZZ') ? 'edited' : 'a mixture'
  }
  let isReading = true
  async function readVersions() {
    const versions: string[] = []
    for (let isLast = false; !isLast; await sleep(20)) {
      isLast = !isReading
      const version = await lookUpVersion()
      if (version !== versions.at(-1)) versions.push(version)
    }
    return versions
  }
  const readers = Promise.all([readVersions(), readVersions()])
  readers.catch(() => {}) // it is awaited below

  try {
    // The command holds its lock from before it compares until it has written.
    const replacing = load(editedFile, '--atomic')
    await expect.poll(() => client.get('lock:{geo}'), { timeout: TIMEOUT_MS, interval: 10 }).not.toBeNull()
    await store.kill('head')
    expect((await replacing).stderr).toContain(`${addresses.length} written, 0 deleted`)
    expect(await lookUpVersion()).toBe('edited')

    const half = addresses.length / 2
    expect((await load(TABLE, '--atomic')).stderr).toContain(`${half} written, ${half} deleted`)
    expect(await lookUpVersion()).toBe('original')
  } finally {
    isReading = false
  }
  expect(await readers).toEqual(Array(2).fill(['original', 'edited', 'original']))
})
