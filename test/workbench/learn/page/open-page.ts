import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect } from 'vitest'
import { startBrowser } from '../../../support/browser.ts'

const PAGE_FILE = join(import.meta.dirname, '../../../../dist/page/index.html')
const ADDRESS = pathToFileURL(PAGE_FILE).href
const READY = "performance.getEntriesByName('interactive').length > 0 && !window.catenary.player.loading"

export interface PageOptions {
  readonly hash?: string
  readonly width?: number
  readonly height?: number
  readonly dark?: boolean
  readonly hasTouch?: boolean
  /**
   * True turns off animations, as most tests do. A click then need not wait for an element to stop moving.
   */
  readonly reducedMotion?: boolean
  /** Whether the reader has asked for all details and controls. */
  readonly details?: boolean
}

interface OpenedPage {
  readonly page: Page
  readonly errors: string[]
  readonly requests: string[]
}

/**
 * Gives a test file one browser. After each test it checks that the pages had no errors and requested no
 * other resources.
 */
export function pagesFromDisk() {
  let browser: Browser | null = null
  let sharedPage: OpenedPage | null = null
  const opened: OpenedPage[] = []
  beforeAll(async () => {
    browser = await startBrowser()
  })
  afterAll(() => browser?.close())
  afterEach(async () => {
    const pages = opened.splice(0)
    await Promise.all(pages.map(({ page }) => page.context().close()))
    for (const { errors, requests } of sharedPage === null ? pages : [...pages, sharedPage])
      expect({ errors, requests }).toEqual({ errors: [], requests: [] })
  })
  const openNewPage = async ({
    hash = '#board',
    width = 1280,
    height = 800,
    dark = false,
    hasTouch = false,
    reducedMotion = true,
    details = false,
  }: PageOptions) => {
    if (browser === null) throw new Error('the browser is not there yet')
    const context = await browser.newContext({
      viewport: { width, height },
      hasTouch,
      colorScheme: dark ? 'dark' : 'light',
      reducedMotion: reducedMotion ? 'reduce' : 'no-preference',
    })
    const page = await context.newPage()
    page.setDefaultTimeout(120_000)
    const errors: string[] = []
    const requests: string[] = []
    page.on('pageerror', (error) => errors.push(error.message))
    page.on('console', (message) => {
      if (message.type() === 'error' || message.type() === 'warning') errors.push(message.text())
    })
    page.on('request', (request) => {
      if (!/^(data|blob):/.test(request.url()) && !request.url().startsWith(ADDRESS))
        requests.push(request.url())
    })
    await page.goto(`${ADDRESS}${hash}`)
    await page.waitForFunction(READY)
    if (details) await page.evaluate('window.catenary.set({ details: true })')
    return { page, errors, requests }
  }
  return {
    /** Opens a new page, which is closed after the test. */
    open: async (options: PageOptions = {}): Promise<Page> => {
      const found = await openNewPage(options)
      opened.push(found)
      return found.page
    },
    /**
     * Navigates the page that is shared by all tests that need no new page. It keeps its state, as for a real
     * visitor.
     */
    goTo: async (hash: string, { details = false } = {}): Promise<Page> => {
      sharedPage ??= await openNewPage({ hash: '#1' })
      await sharedPage.page.evaluate(`new Promise((resolve) => {
        window.catenary.set({ details: ${details}, lecture: false })
        history.replaceState(null, '', '#elsewhere')
        addEventListener('hashchange', () => resolve(), { once: true })
        location.hash = ${JSON.stringify(hash)}
      })`)
      await ready(sharedPage.page)
      return sharedPage.page
    },
  }
}

/** Steps through `count` significant events. */
export const step = (page: Page, count: number) =>
  page.evaluate(`(async () => { for (let i = 0; i < ${count}; i++) await window.catenary.player.step() })()`)

export const act = (page: Page, action: object) =>
  page.evaluate(`window.catenary.player.act(${JSON.stringify(action)})`)

export const hashOf = (page: Page) => page.evaluate<string>('window.catenary.player.board.hash')

export const ready = (page: Page) => page.waitForFunction(READY)

/**
 * Clicks the controls with these names in order, from inside the page. Each must exist and be enabled. This
 * is fast. Only the most important controls get a real mouse click from Playwright, which takes a tenth of a
 * second.
 */
export const press = (page: Page, ...names: readonly string[]) =>
  page.evaluate(`(async () => {
    for (const name of ${JSON.stringify(names)}) {
      const found = [...document.querySelectorAll('button, [role=button]')]
        .find((button) => (button.getAttribute('aria-label') ?? button.textContent.trim()) === name)
      if (found === undefined || found.disabled) throw new Error('nothing to press: ' + name)
      found.dispatchEvent(new MouseEvent('click', { bubbles: true }))
      await new Promise((resolve) => setTimeout(resolve))
    }
  })()`)
