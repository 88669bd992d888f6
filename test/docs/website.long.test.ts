/** Builds the documentation site from a copy of the repository, and uses it in a browser below a base path. */
import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, cpSync, existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { startBrowser } from '../support/browser.ts'

const ROOT = join(import.meta.dirname, '..', '..')
const BASE = '/project'
const REPOSITORY = 'https://example.org/owner/project'
const CONTENT_TYPES: Record<string, string> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
}

const copy = mkdtempSync(join(tmpdir(), 'catenary-website-'))
const published = join(copy, '.published')
/** Serves plain files, as GitHub Pages does. */
const server = createServer(({ url = '' }, response) => {
  const path = join(published, url.replace(/\?.*/, '').replace(/\/$/, '/index.html'))
  if (!existsSync(path)) return response.writeHead(404).end()
  return response.setHeader('content-type', CONTENT_TYPES[extname(path)] ?? '').end(readFileSync(path))
})
let browser: Browser
let site: string

beforeAll(async () => {
  const files = execFileSync('git', ['ls-files', '-co', '--exclude-standard'], {
    cwd: ROOT,
    encoding: 'utf8',
  })
  for (const file of files.trim().split('\n'))
    if (existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(copy, file))
  symlinkSync(join(ROOT, 'dist'), join(copy, 'dist'))
  await npm('ci', '--no-audit', '--no-fund', '--ignore-scripts')
  await npm('run', 'build')
  cpSync(join(copy, 'website/dist'), join(published, BASE), { recursive: true })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  site = `http://127.0.0.1:${(server.address() as AddressInfo).port}${BASE}/`
  browser = await startBrowser()
})

afterAll(async () => {
  await browser?.close()
  server.close()
  rmSync(copy, { recursive: true, force: true })
})

function npm(...args: string[]) {
  const env = { ...process.env, NODE_ENV: '', SITE_BASE_PATH: BASE, SITE_REPOSITORY_URL: REPOSITORY }
  return promisify(execFile)('npm', args, { cwd: join(copy, 'website'), env })
}

/** Opens a page. The test fails if the page throws, misses a file, or asks another server. */
async function open(path: string, width = 1440): Promise<Page> {
  const page = await browser.newPage({ viewport: { width, height: 900 } })
  const problems: string[] = []
  page.on('pageerror', (error) => problems.push(error.message))
  page.on('request', (request) => {
    if (/^http/.test(request.url()) && !request.url().startsWith(site)) problems.push(request.url())
  })
  page.on('response', (response) => {
    if (response.status() >= 400) problems.push(response.url())
  })
  onTestFinished(async () => {
    await page.close()
    expect(problems).toEqual([])
  })
  await page.goto(site + path, { waitUntil: 'networkidle' })
  return page
}

/** Returns the first result of the site's search. */
async function search(page: Page, words: string) {
  await page.getByRole('button', { name: 'Search' }).click()
  await page.locator('#localsearch-input').fill(words)
  return page.locator('#localsearch-list a.result').first()
}

test.each([
  ['watch', 'docs/using/CHANGEFEED.html#watch-keys-the-changefeed'],
  ['getting started', '#getting-started'],
  ['console', 'docs/operating/MONITORING.html#the-console-a-real-store-in-the-browser'],
  ['is Catenary for me', '#limits-is-catenary-for-me'],
])('the first result for "%s" is %s', async (words, path) => {
  const first = await search(await open('docs/'), words)
  expect(await first.getAttribute('href')).toBe(`${BASE}/${path}`)
})

test.each(['TTL', 'counter', 'rate limit', 'lock', 'transaction', 'Docker', 'Python', 'undo'])(
  'the first result for "%s" is its section of the common tasks',
  async (word) => {
    const page = await open('')
    const first = await search(page, word)
    expect(await first.getAttribute('href')).toMatch(
      new RegExp(`^${BASE}/docs/using/TASKS.html#.*${word.replace(' ', '-')}`, 'i'),
    )
    await first.click()
    await page.locator('.vp-doc :is(h2, h3)', { hasText: word }).first().waitFor()
    expect(page.url()).toContain('/TASKS.html#')
  },
)

test('the front page shows its pictures, and links the code and the teaching page', async () => {
  const page = await open('')
  const widths = await page
    .locator('.vp-doc img')
    .evaluateAll((images) => images.map((image) => Reflect.get(image, 'naturalWidth')))
  expect(widths).not.toEqual([])
  expect(widths).not.toContain(0)
  expect(await page.locator(`a[href="${REPOSITORY}/blob/HEAD/LICENSE"]`).count()).toBe(1)
  await page.locator('.VPNavBar').getByRole('link', { name: 'Teaching page' }).click()
  await page.waitForURL(`${site}lab/**`)
  expect(await page.locator('.VPNavBar').count()).toBe(0)
})

test('the sidebar has a group for each reader, and every page of docs/', async () => {
  const page = await open('client/')
  expect(await page.locator('.VPSidebar h2').allTextContents()).toEqual(
    expect.arrayContaining(['Using', 'Operating', 'Comparing', 'Learning', 'Internals']),
  )
  const pages = execFileSync('git', ['ls-files', 'docs/*/*.md'], { cwd: ROOT, encoding: 'utf8' })
  const urls = pages.trim().replaceAll('README.md', '').replaceAll('.md', '.html').split('\n')
  const sidebar = await page.locator('.VPSidebar').innerHTML()
  expect(urls.filter((url) => !sidebar.includes(`href="${BASE}/${url}"`))).toEqual([])
})

test.each(['chain', 'mirrors', 'damage'])('the diagram of %s is drawn, and fits a phone', async (name) => {
  const page = await open(`docs/internals/${name}.html`, 390)
  await page.locator('.diagram svg').first().waitFor()
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
})

test('the page of the labs fits a phone', async () => {
  const page = await open('docs/learning/labs/', 390)
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
})

test('a dead link to a page, to a heading or to code fails the build', async () => {
  const dead = ['using/MISSING.md', 'using/LIMITS.md#missing', '../chain/missing.ts']
  appendFileSync(join(copy, 'docs/GLOSSARY.md'), dead.map((link) => `\n[dead](${link})\n`).join(''))
  const output = await npm('run', 'build').then(() => 'The build has passed.', String)
  for (const link of dead) expect(output).toContain(`docs/GLOSSARY.md: ${link}`)
})
