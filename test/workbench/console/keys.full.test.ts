/** Uses the keys of the live page in a browser, beside another client. */

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { type DevStore, startDevStore } from '../../../server/node/local/dev-store.ts'
import { type RunningLabServer, startLabServer } from '../../../workbench/console/lab-server.ts'
import { startBrowser } from '../../support/browser.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-page-'))
let store: DevStore
let client: Client
let lab: RunningLabServer
let browser: Browser

beforeAll(async () => {
  store = await startDevStore({ directory, logger: pino({ level: 'silent' }) })
  const open = () => connect(`catenary://127.0.0.1:${store.ports.native}`, { timeoutMs: 60_000 })
  client = await open()
  lab = await startLabServer({
    port: 0,
    watch: { addresses: [`127.0.0.1:${store.ports.http}`] },
    keys: { connect: open },
  })
  browser = await startBrowser()
})

afterAll(async () => {
  await browser?.close()
  await lab?.close()
  await client?.close()
  await store?.stop()
  rmSync(directory, { recursive: true })
})

async function openPage(url = lab.url) {
  const page = await browser.newPage()
  page.setDefaultTimeout(60_000)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  onTestFinished(() => page.close().then(() => expect(errors).toEqual([])))
  await page.goto(url)
  const card = page.getByRole('region', { name: /^(new )?key$/ })
  const press = (name: string) => page.getByRole('button', { name, exact: true }).click()
  const choose = (start: string) =>
    page.getByRole('region', { name: 'keys' }).getByText(start, { exact: true }).click()
  return { page, card, press, choose }
}

test('an edit is conditional on the version that was shown, and another client’s change arrives', async () => {
  await client.put('app:greeting', 'hello', { expiresInMs: 3_600_000 })
  const { page, card, press, choose } = await openPage()
  await choose('app:')
  await choose('app:greeting')
  await press('Edit')
  await card.getByLabel('value').fill('grüß dich')
  await press('Save')
  await card.getByText('11 bytes').waitFor()
  const saved = await client.get('app:greeting')
  expect(`${saved}`).toBe('grüß dich')
  expect(saved?.expiresAt).toEqual(expect.any(Date))

  await press('Edit')
  await card.getByLabel('value').fill('mine')
  await client.put('app:greeting', 'theirs')
  await card.getByText('theirs').waitFor()
  await press('Save')
  await card.getByText('Nothing was written').waitFor()
  expect(`${await client.get('app:greeting')}`).toBe('theirs')
  await card.getByText('Go on from version').click()
  await press('Save')
  await expect.poll(async () => `${await client.get('app:greeting')}`).toBe('mine')

  await client.put('app:new', '')
  await page.getByRole('region', { name: 'changes' }).getByText('app:new').waitFor()
  await choose('app:new')
  await press('Delete')
  await press('Delete for good')
  await card.getByText('does not exist').waitFor()
  expect(await client.get('app:new')).toBeNull()
})

test('markup, binary values and collections are shown as data, and an edit keeps every other byte', async () => {
  const binaryKey = Buffer.from([0x62, 0xff, 0x00])
  await client.put(binaryKey, Buffer.from('a\r\n'))
  await client.put('<i>key', '<b>value</b>')
  await client.hash('team').set({ '<i>ada': '<b>engineer' })
  const { page, card, press, choose } = await openPage()
  await choose('<i>key')
  await card.getByText('<b>value</b>').waitFor()
  await choose('team')
  await card.getByRole('row', { name: '<i>ada <b>engineer' }).waitFor()
  expect(await page.locator('main i, main b').count()).toBe(0)
  await choose('b\\xff\\x00')
  await press('Edit')
  expect(await card.getByLabel('value').inputValue()).toBe('61 0d 0a')
  await card.getByLabel('value').fill('61 0d 0a f')
  await press('Save')
  await card.getByText('two hexadecimal digits').waitFor()
  await card.getByLabel('value').fill('61 0d 0a ff')
  await press('Save')
  await expect.poll(async () => [...((await client.get(binaryKey))?.value ?? [])]).toEqual([97, 13, 10, 255])
})

test('keys come in pages, and a new key replaces none', async () => {
  await Promise.all(Array.from({ length: 150 }, (_, i) => client.put(`many/${100 + i}`, 'old')))
  const { page, card, press } = await openPage()
  await page.getByLabel('prefix').fill('many/')
  await press('Next')
  await page.getByText('many/249').waitFor()
  expect(await page.getByRole('region', { name: 'keys' }).getByRole('listitem').count()).toBe(50)
  await press('New key')
  await card.getByLabel('key', { exact: true }).fill('many/100')
  await press('Create')
  await card.getByText('this key exists').waitFor()
})

test('keys need the secret of the printed address, which the page keeps over a reload', async () => {
  const secret = lab.url.split('secret=')[1] ?? expect.fail(lab.url)
  const bare = `http://127.0.0.1:${lab.port}`
  for (const path of ['/kv', '/kv/team', '/changes', '/live/members?key=team&type=hash'])
    expect((await fetch(bare + path)).status, path).toBe(403)
  expect(await (await fetch(bare)).text()).not.toContain(secret)
  const { page } = await openPage(bare)
  await page.getByText('open the whole address').waitFor()
  await page.goto(lab.url)
  await page.getByText('live', { exact: true }).waitFor()
  expect(page.url()).not.toContain(secret)
  await page.reload()
  await page.getByText('live', { exact: true }).waitFor()
  await page.goto(`${bare}/#12/live`)
  await page.getByRole('button', { name: 'Submit a command' }).waitFor()
})

test('the page of another site can neither read nor write at a port without a login', async () => {
  await client.put('script', 'window.hasRun = true')
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<p>'))
  await once(site.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void site.close().closeAllConnections())
  const { page } = await openPage(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`)
  const url = `http://127.0.0.1:${store.ports.http}/kv/script`
  const outcomes = await page.evaluate(`Promise.allSettled([
    ...['GET', 'PUT', 'DELETE'].map((method) => fetch('${url}', { method })),
    new Promise((onload, onerror) =>
      document.head.append(Object.assign(document.createElement('script'), { src: '${url}', onload, onerror }))),
  ]).then((all) => all.map(({ status }) => status))`)
  expect(outcomes).toEqual(Array(4).fill('rejected'))
  expect(`${await client.get('script')}`).toBe('window.hasRun = true')
})
