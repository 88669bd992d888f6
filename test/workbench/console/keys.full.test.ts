/** Tests the keys and the list of clients on the live page, in a browser. Another client changes the keys. */

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { createLiveReports } from '../../../cli/commands/lab/live-reports.ts'
import { resolveClusterTarget } from '../../../cli/connection/target.ts'
import { type Client, connect } from '../../../client/index.ts'
import { type DevStore, startDevStore } from '../../../server/node/local/dev-store.ts'
import { type RunningLabServer, startLabServer } from '../../../workbench/console/lab-server.ts'
import { startBrowser } from '../../support/browser.ts'
import { openLivePage } from './open-page.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-page-'))
let store: DevStore
let client: Client
let lab: RunningLabServer
let browser: Browser

beforeAll(async () => {
  store = await startDevStore({ directory, logger: pino({ level: 'silent' }) })
  const url = `catenary://127.0.0.1:${store.ports.native}`
  const openClient = () => connect(url, { timeoutMs: 60_000, name: 'shop-7' })
  client = await openClient()
  lab = await startLabServer({
    port: 0,
    watch: { addresses: [`127.0.0.1:${store.ports.http}`] },
    keys: { connect: openClient },
    ...createLiveReports(() => resolveClusterTarget({ url, timeout: '60s' })),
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

const openPage = (url = lab.url) => openLivePage(browser, url)

/** Returns the address that opens a key. It keeps the secret, which is in the fragment of `lab.url`. */
const keyUrl = (name: string) => lab.url.replace('#', `#keys&key=${name}&`)

const storedText = async (key: string) => (await client.get(key))?.text()

test('an edit is conditional on the version shown, and another client’s change arrives', async () => {
  await client.put('app:greeting', 'hello', { expiresInMs: 3_600_000 })
  const { page, card, press, choose } = await openPage()
  await choose('app:')
  await choose('app:greeting')
  await press('Edit')
  await card.getByLabel('value').fill('grüß dich')
  await press('Save')
  await card.getByText('11 bytes').waitFor() // ü and ß take two bytes each
  const saved = await client.get('app:greeting')
  expect(saved?.text()).toBe('grüß dich')
  expect(saved?.expiresAt, 'the edit keeps the expiry').toEqual(expect.any(Date))

  // Another client writes during an edit, so the save is refused.
  await press('Edit')
  await card.getByLabel('value').fill('mine')
  await client.put('app:greeting', 'theirs')
  await card.getByText('theirs').waitFor()
  await press('Save')
  await card.getByText('Nothing was written').waitFor()
  expect(await storedText('app:greeting')).toBe('theirs')
  // The user accepts the other client's version as the new condition.
  await card.getByText('Go on from version').click()
  await press('Save')
  await expect.poll(() => storedText('app:greeting')).toBe('mine')

  // A key that another client creates appears without a reload, and can be deleted.
  await client.put('app:new', '')
  await page.getByRole('region', { name: 'changes' }).getByText('app:new').waitFor()
  await choose('app:new')
  await press('Delete')
  await press('Delete for good')
  await card.getByText('does not exist').waitFor()
  expect(await client.get('app:new')).toBeNull()
})

test('markup, binary values and collections are shown as data, and bytes can be edited', async () => {
  const binaryKey = Buffer.from([0x62, 0xff, 0x00])
  await client.put(binaryKey, Buffer.from('a\0\n'))
  await client.put('<i>key', '<b>value</b>')
  await client.hash('team').set({ '<i>ada': '<b>engineer' })
  const { page, card, press, choose } = await openPage()
  await choose('<i>key')
  await card.getByText('<b>value</b>').waitFor()
  await choose('team')
  await card.getByRole('row', { name: '<i>ada <b>engineer' }).waitFor()
  expect(await page.locator('main i, main b').count(), 'elements made from the markup').toBe(0)

  // A binary value is edited in hexadecimal, and half a byte is refused.
  await choose('b\\xff\\x00')
  await press('Edit')
  expect(await card.getByLabel('value').inputValue()).toBe('61 00 0a')
  await card.getByLabel('value').fill('61 00 0a f')
  await press('Save')
  await card.getByText('This value is binary').waitFor()
  await card.getByLabel('value').fill('61 00 0a ff')
  await press('Save')
  const storedHex = async () => Buffer.from((await client.get(binaryKey))?.value ?? []).toString('hex')
  await expect.poll(storedHex).toBe('61000aff')
})

test('JSON is shown indented, and the page asks before it saves invalid JSON', async () => {
  // The id is too large for a JavaScript number, so a page that parsed it would change it.
  const stored = '{"isOn":true,"id":9007199254740993}'
  await client.put('flag:a', stored)
  const { card, press } = await openPage(keyUrl('flag:a'))
  expect(await card.locator('pre').textContent()).toBe('{\n  "isOn": true,\n  "id": 9007199254740993\n}')
  await press('Edit')
  const editor = card.getByLabel('value')
  const indented = await editor.inputValue()
  await editor.fill('{"isOn":false,}')
  await press('Save')
  await card.getByRole('alertdialog').getByText('not valid JSON').waitFor()
  await press('Keep editing')
  expect(await storedText('flag:a')).toBe(stored)
  await editor.fill(indented.replace('true', 'false'))
  await press('Save')
  await card.getByText('"isOn": false').and(card.locator('pre')).waitFor()
  expect(await storedText('flag:a')).toBe(stored.replace('true', 'false'))

  await press('Edit')
  await editor.fill('off')
  await press('Save')
  await press('Save anyway')
  await expect.poll(() => storedText('flag:a')).toBe('off')
})

test('a key has a URL, its text keeps CRLF, and an unsaved edit survives Back and Forward', async () => {
  const name = 'a #1 100%?ü'
  await client.put(name, 'one\r\ntwo\r\n')
  const { page, card, press, choose } = await openPage()
  await choose(name)
  expect(new URL(page.url()).hash).toBe('#keys&key=a%20%231%20100%25%3F%C3%BC')
  await press('Edit')
  expect(await card.getByLabel('value').inputValue()).toBe('one\ntwo\n')
  await card.getByLabel('value').fill('one\nnew\ntwo\n')
  await page.goBack()
  await page.getByText('You have not saved').waitFor()
  await page.goForward()
  await press('Save')
  await expect.poll(() => storedText(name)).toBe('one\r\nnew\r\ntwo\r\n')
})

test('the cluster tab lists a mirror with the name of its client', async () => {
  const mirror = await client.view('mirrored:').mirror()
  onTestFinished(() => mirror.close())
  const { page } = await openPage(lab.url.replace('#', '#cluster&'))
  const row = page.getByRole('row', { name: /^mirrored: .*shop-7$/ })
  // A mirror leaves the list when nobody reads it.
  await expect.poll(() => mirror.sync().then(() => row.count())).toBe(1)
  expect(await page.getByRole('list', { name: 'status' }).count(), 'problems of a healthy store').toBe(0)
})

test('keys come in pages of 100, and creating a key that exists is refused', async () => {
  await Promise.all(Array.from({ length: 150 }, (_, i) => client.put(`many/${100 + i}`, 'old')))
  const { page, card, press } = await openPage()
  await page.getByLabel('prefix').fill('many/')
  // The second page has the last 50 keys, many/200 to many/249.
  await press('Next')
  await page.getByText('many/249').waitFor()
  expect(await page.getByRole('region', { name: 'keys' }).getByRole('listitem').count()).toBe(50)
  await press('New key')
  await card.getByLabel('key', { exact: true }).fill('many/100')
  await press('Create')
  await card.getByText('this key exists').waitFor()
})

/** Runs a Redis command on one key. */
const redis = (command: string, key: string, ...args: string[]) =>
  client.script(`redis.call('${command}', KEYS[1], unpack(ARGV))`, { keys: [key], args })

test('the page of keys is in the address, survives other tabs, and gives way when it becomes empty', async () => {
  await Promise.all(Array.from({ length: 101 }, (_, i) => client.put(`paged:${100 + i}`, 'v')))
  const { page, card, list, press, choose, visit } = await openPage()
  await page.getByLabel('prefix').pressSequentially('paged:')
  await list.getByText('paged:199').waitFor()
  await press('Next')
  await choose('paged:200')
  await visit('Cluster')
  await page.reload()
  await visit('Keys')
  await card.getByText('1 byte').waitFor()
  expect(new URL(page.url()).hash).toBe('#keys&after=paged:199&key=paged:200')
  expect(await page.getByLabel('prefix').inputValue()).toBe('paged:')
  await expect.poll(() => list.getByRole('listitem').count()).toBe(1)

  await press('Delete')
  await press('Delete for good')
  await expect.poll(() => list.getByRole('listitem').count()).toBe(100)
  expect(new URL(page.url()).hash).toBe('#keys&key=paged:200')
})

test('a collection that loses a member has changed, and is deleted only with its last one', async () => {
  await redis('RPUSH', 'jobs:queue', 'a', 'b', 'c')
  const { card, changes, state, photograph } = await openPage(keyUrl('jobs:queue'))
  const words = () => changes.getByRole('listitem').locator('.hint').allTextContents()
  await expect.poll(state).toBe('live')
  await redis('LPOP', 'jobs:queue')
  await card.getByText('2 items').waitFor()
  await expect.poll(words).toEqual(['changed'])
  await photograph('changed')
  await redis('LPOP', 'jobs:queue', '2')
  await expect.poll(async () => (await words())[0]).toBe('deleted')
})

test('a sorted set is in the order of its scores, and long members are cut between characters', async () => {
  // With more than 128 members, the set is stored in the order of their hashes.
  await redis('ZADD', 'shown:rank', ...Array.from({ length: 300 }, (_, i) => [`${299 - i}`, `m${i}`]).flat())
  await client
    .hash('shown:text')
    .set({ a: 'あ'.repeat(210), ['い'.repeat(210)]: 'short', b: `x${'😀'.repeat(200)}` })
  const { card, choose, photograph } = await openPage(keyUrl('shown:rank'))
  await card.getByText('the 100 with the lowest scores').waitFor()
  expect(await card.locator('td').allTextContents()).toEqual(Array.from({ length: 100 }, (_, i) => `${i}`))
  expect(await card.locator('th').first().textContent()).toBe('m299')
  await photograph('sorted-set')

  await choose('shown:text')
  // The page shows 500 bytes of each. These characters have three bytes, and an emoji has four.
  await expect
    .poll(() => card.locator('th, td').allTextContents())
    .toEqual(['a', `${'あ'.repeat(166)}…`, 'b', `x${'😀'.repeat(124)}…`, `${'い'.repeat(166)}…`, 'short'])
  await photograph('japanese')
})

test('long keys that differ only at their end can be told apart on a phone', async () => {
  for (const length of [90, 4000])
    for (const end of ['1', '2', '2 ']) await client.put(`long:${'k'.repeat(length)}${end}`, '')
  const { page, list, choose, photograph } = await openPage()
  await choose('long:')
  await page.setViewportSize({ width: 390, height: 800 })
  const names = list.locator('code')
  await expect.poll(async () => new Set(await names.allTextContents()).size).toBe(6)
  const hiddenWidths = await page.evaluate(
    `[document.documentElement, ...document.querySelectorAll('.keys-page code')].map((one) => one.scrollWidth - one.clientWidth)`,
  )
  expect(hiddenWidths).toEqual(Array(7).fill(0))
  await photograph('long-keys')
})

test('an edit can create a deleted key again, but never replaces a collection', async () => {
  await client.put('gone:key', 'old')
  const { card, press, type, photograph } = await openPage(keyUrl('gone:key'))
  await press('Edit')
  await type('mine')
  await client.delete('gone:key')
  await card.getByText('was deleted since').waitFor()
  await photograph('deleted')
  await card.getByText('create it again').click()
  await press('Create')
  await expect.poll(() => storedText('gone:key')).toBe('mine')

  // The user agrees to create the key again, but another client is faster.
  await press('Edit')
  await type('mine again')
  await client.delete('gone:key')
  await card.getByText('create it again').click()
  await client.hash('gone:key').set({ field: 'theirs' })
  await card.getByText('It now holds a hash').waitFor()
  expect(await card.getByText('Go on').count()).toBe(0)
  await press('Create')
  await card.getByText('Nothing was written').waitFor()
  await photograph('collection')
  expect(String(await client.hash('gone:key').get('field'))).toBe('theirs')
})

test('a save works beside five other tabs, and a hidden tab gives up its stream', async () => {
  await client.put('tabs:key', 'old')
  // The tabs of one context share the browser's six connections. In this browser, all of them are visible.
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  const others = []
  for (let i = 0; i < 5; i++) {
    const other = await openLivePage(context, lab.url.replace('#', '#cluster&'))
    await other.page.getByText(i < 4 ? 'What happened' : 'This window is not live').waitFor()
    others.push(other.page)
  }
  const { page, card, press, type, state, photograph } = await openLivePage(context, keyUrl('tabs:key'))
  await page.getByText('This window is not live').waitFor()
  await photograph('crowded')
  await press('Edit')
  await type('saved')
  await press('Save')
  await card.locator('pre').getByText('saved').waitFor()

  // If the hidden tabs kept their streams, the streams of this page and one more would take the last connections.
  for (const other of others)
    await other.evaluate(`Object.defineProperty(document, 'hidden', { value: true })
      document.dispatchEvent(new Event('visibilitychange'))`)
  await expect.poll(state).toBe('live')
  await (await openLivePage(context, lab.url)).changes.getByText('live', { exact: true }).waitFor()
  await page.bringToFront()
  await press('Edit')
  await type('saved again')
  await press('Save')
  await expect.poll(() => storedText('tabs:key')).toBe('saved again')
})

test('keys and clients need the secret of the address, which the page removes from its URL', async () => {
  const secret = lab.url.split('secret=')[1] ?? expect.fail(lab.url)
  const urlWithoutSecret = `http://127.0.0.1:${lab.port}`
  const livePaths = ['activity', 'grants', 'history?key=team', 'members?key=team&type=hash']
  for (const path of ['/kv', '/kv/team', '/changes', ...livePaths.map((name) => `/live/${name}`)])
    expect((await fetch(urlWithoutSecret + path)).status, path).toBe(403)
  expect(await (await fetch(urlWithoutSecret)).text()).not.toContain(secret)

  // A link without the secret works once the tab has seen the secret, and also after a reload.
  await client.put('linked', 'the linked value')
  const link = `${urlWithoutSecret}/#keys&key=linked`
  const { page, card } = await openPage(link)
  await page.getByRole('alert').getByText('open the whole address').first().waitFor()
  await page.goto(lab.url)
  await card.getByText('the linked value').waitFor()
  expect(page.url()).toBe(link)
  await page.reload()
  await card.getByText('the linked value').waitFor()
  // A page of the course opens at an address without the secret.
  await page.goto(`${urlWithoutSecret}/#12/live`)
  await page.getByRole('button', { name: 'Submit a command' }).waitFor()
})

test('the page of another site can neither read nor write at a port without a login', async () => {
  await client.put('script', 'window.hasRun = true')
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<p>'))
  await once(site.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void site.close().closeAllConnections())
  const { page } = await openPage(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`)
  const url = `http://127.0.0.1:${store.ports.http}/kv/script`
  // The other site makes four attempts: three requests, and a script element that loads the value.
  const outcomes = await page.evaluate(`Promise.allSettled([
    ...['GET', 'PUT', 'DELETE'].map((method) => fetch('${url}', { method })),
    new Promise((onload, onerror) => document.head.append(
      Object.assign(document.createElement('script'), { src: '${url}', onload, onerror }))),
  ]).then((all) => all.map(({ status }) => status))`)
  expect(outcomes).toEqual(Array(4).fill('rejected'))
  expect(await storedText('script')).toBe('window.hasRun = true')
})
