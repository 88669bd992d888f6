import { type Browser, chromium, type Page } from 'playwright-core'

/** The URL of the built page. The path is relative to dist/test/bench/. */
export const PAGE = new URL('../../page/index.html', import.meta.url)

/** Runs `use` with a Chromium that has no GPU. */
export async function withBrowser(use: (browser: Browser) => Promise<void>): Promise<void> {
  const executablePath = process.env['CHROMIUM'] ?? '/usr/bin/chromium'
  const browser = await chromium.launch({ executablePath, args: ['--disable-gpu'] })
  await use(browser).finally(() => browser.close())
}

export async function openAt(
  browser: Browser,
  address: string,
  viewport = { width: 1920, height: 1080 },
): Promise<Page> {
  const page = await browser.newPage({ viewport })
  await page.goto(`${PAGE.href}#${address}`)
  await page.waitForFunction("performance.getEntriesByName('interactive').length > 0")
  return page
}
