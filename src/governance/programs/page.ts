/**
 * The folder in bin/ that holds a project's public/, the static web page that nodes serve. As part of the program, the
 * page is deployed and transferred with it. The name is not `public`, because older programs may have a bin/public/
 * that was never meant to be served.
 */
export const PAGE_FOLDER = 'hp-public'
