import type { Browser, BrowserContext } from 'playwright-core'
import { expect, onTestFinished } from 'vitest'

/**
 * Opens the live page, and fails the test if a script on it throws. `card` is the panel that shows one key.
 * `press` clicks a button, `choose` a key or a prefix in the list of keys, and `visit` a tab. `type` replaces
 * the text of the editor. `state` is the word beside "Changes", such as "live".
 */
export async function openLivePage(browser: Browser | BrowserContext, url: string) {
  const page = await browser.newPage()
  page.setDefaultTimeout(60_000)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  onTestFinished(() => page.close().then(() => expect(errors).toEqual([])))
  await page.goto(url)
  const card = page.getByRole('region', { name: /^(new )?key$/ })
  const list = page.getByRole('region', { name: 'keys' })
  const changes = page.getByRole('region', { name: 'changes' })
  return {
    page,
    card,
    list,
    changes,
    state: () => changes.getByRole('status').textContent(),
    press: (name: string) => page.getByRole('button', { name, exact: true }).click(),
    choose: (name: string) => list.getByText(name, { exact: true }).click(),
    visit: (name: string) => page.getByRole('tab', { name }).click(),
    async type(text: string) {
      await card.getByLabel('value').click()
      await page.keyboard.press('ControlOrMeta+a')
      await page.keyboard.type(text)
    },
    /** If SCREENSHOTS names a folder, saves pictures of the page at the widths of a desktop and of a phone. */
    async photograph(name: string) {
      const folder = process.env['SCREENSHOTS']
      if (folder === undefined) return
      for (const width of [390, 1440]) {
        await page.setViewportSize({ width, height: 800 })
        await page.screenshot({ path: `${folder}/${name}-${width}.png`, animations: 'disabled' })
      }
    },
  }
}
