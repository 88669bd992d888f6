import type { Page, Shade, Theme } from './page.ts'

const DARK = matchMedia('(prefers-color-scheme: dark)')

const shadeOf = (theme: Theme): Shade => {
  if (theme !== 'system') return theme
  return DARK.matches ? 'dark' : 'light'
}

/** Sets the CSS theme before the page's state, because drawings read the colours when the state changes. */
export function setTheme(page: Page, theme: Theme): void {
  const shade = shadeOf(theme)
  document.documentElement.dataset['theme'] = shade
  page.set({ theme, shade })
}

/** Sets the theme at the start, and whenever the system's theme changes. */
export function followTheme(page: Page): void {
  const follow = () => setTheme(page, page.state.theme)
  DARK.addEventListener('change', follow)
  follow()
}
